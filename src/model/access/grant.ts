/** What an admin has granted to stacks, and the settings that need a grant (ADR 55). */
import { normalize } from 'node:path/posix';
import { nearestName } from '../../base/nearest-name.ts';
import { ok, refuse, type Result } from '../../base/result.ts';
import type { Meta } from '../meta.ts';
import { parseIpAddress, parseIpPrefix, prefixContains } from '../network/ip-address.ts';
import { matchesPattern, stackPatternProblem } from './caller.ts';
import { normalizeHost } from '../routes/normalize.ts';

export interface StackGrant {
  /** A pattern of stack names. */
  readonly id: string;
  readonly meta: Meta;
  /** Each as `KIND` or `KIND=VALUE`, sorted. */
  readonly allows: readonly string[];
}

/** A use of a named volume that its name does not reveal. It is kept, because the volume outlives its service. */
export interface VolumeOrigin {
  readonly id: string;
  readonly meta: Meta;
  /** `*` stands for a part that differs between tasks. */
  readonly volume: string;
  /** The stack of the service; '' for none. */
  readonly stack: string;
  /** The host access that its driver or options gave it, as a grant; '' for none. */
  readonly access: string;
}

export interface GrantResult {
  readonly allows: readonly string[];
  readonly warnings: readonly string[];
}

/** The most grants of one pattern. */
export const GRANTS_MAX = 1_000;
export const GRANT_LENGTH_MAX = 1_024;

/** A placeholder for the value of a kind, or the valid values; null if it takes none. */
type KindShape = string | readonly string[] | null;

export const grantKinds = {
  bind: 'PATH',
  'engine-socket': null,
  privileged: null,
  capability: 'NAME',
  device: 'PATH',
  gpu: null,
  'security-opt': ['seccomp', 'apparmor', 'selinux', 'credential-spec'],
  'host-namespace': ['network', 'pid', 'ipc'],
  process: null,
  build: null,
  'base-image': 'NAME',
  follow: 'URL',
  runtime: 'NAME',
  sysctl: 'NAME',
  priority: null,
  'service-priority': 'MAX',
  toleration: 'KEY',
  'volume-driver': 'NAME',
  'volume-type': 'TYPE',
  'log-driver': 'NAME',
  label: 'KEY',
  port: 'NUMBER',
  address: 'IP',
  subnet: 'CIDR',
  'network-driver': ['macvlan', 'ipvlan', 'default-bridge'],
  'network-options': null,
  'forward-auth': 'HOST',
  network: 'NAME',
  volume: 'NAME',
  secret: 'NAME',
  config: 'NAME',
  service: 'NAME',
  name: 'NAME',
  host: 'NAME',
  'anti-affinity': null,
  'framework-role': 'NAME',
  reach: 'PATTERN',
} as const satisfies Readonly<Record<string, KindShape>>;

export type GrantKind = keyof typeof grantKinds;

/** A grant, or the least grant that a setting needs. In both, `*` in the value stands for any text. */
export interface Grant {
  readonly kind: GrantKind;
  readonly value?: string;
  /** Only for `bind`. */
  readonly readOnly?: boolean;
}

export function grantText({ kind, value, readOnly }: Grant): string {
  return value === undefined ? kind : `${kind}=${value}${readOnly === true ? ':ro' : ''}`;
}

/** `KIND` or `KIND=VALUE`, as help shows it. */
export function grantUsage(kind: GrantKind): string {
  const value: KindShape = grantKinds[kind];
  return value === null ? kind : `${kind}=${typeof value === 'string' ? value : value.join('|')}`;
}

/** `net_admin` and `CAP_NET_ADMIN` are `NET_ADMIN`. */
export function capabilityName(name: string): string {
  return name.toUpperCase().replace(/^CAP_/, '');
}

/** The path as an engine reads it: without `.`, `..`, repeated and trailing slashes. */
export function cleanPath(path: string): string {
  return normalize(path).replace(/(?<=.)\/$/, '');
}

/** Parses `KIND` or `KIND=VALUE`. */
export function parseGrant(text: string): Result<Grant> {
  if (text.length > GRANT_LENGTH_MAX || /\p{Cc}/u.test(text))
    return refuse(`invalid grant: use up to ${GRANT_LENGTH_MAX} characters, and no control characters`);
  const [, name = '', value] = /^([^=]*)(?:=(.*))?$/s.exec(text) ?? [];
  if (!Object.hasOwn(grantKinds, name)) {
    const near = nearestName(name, Object.keys(grantKinds));
    const hint =
      near === null ? `the kinds are ${Object.keys(grantKinds).join(', ')}` : `did you mean ${near}?`;
    return refuse(`unknown kind of grant '${name}'; ${hint}`);
  }
  const kind = name as GrantKind;
  const grant = value === undefined ? (grantKinds[kind] === null ? { kind } : null) : withValue(kind, value);
  if (grant !== null) return ok(grant);
  const isPath = kind === 'bind' || kind === 'device';
  const rule = isPath ? ", with an absolute path without '..', and '*' only as its last part" : '';
  return refuse(`invalid grant '${text}': write ${grantUsage(kind)}${rule}`);
}

function withValue(kind: GrantKind, value: string): Grant | null {
  const shape: KindShape = grantKinds[kind];
  if (shape === null || value === '') return null;
  if (kind === 'bind' || kind === 'device') {
    const readOnly = kind === 'bind' && value.endsWith(':ro');
    const path = readOnly ? value.slice(0, -':ro'.length) : value;
    if (!path.startsWith('/') || path.split('/').includes('..') || path.replace(/\/\*$/, '').includes('*'))
      return null;
    return { kind, value: cleanPath(path), readOnly };
  }
  if (value === '*') return { kind, value };
  if (typeof shape !== 'string') return shape.includes(value) ? { kind, value } : null;
  if (kind === 'port' && !(/^[1-9]\d{0,4}$/.test(value) && Number(value) <= 65_535)) return null;
  if (kind === 'service-priority' && !/^[1-9]\d{0,9}$/.test(value)) return null;
  if (kind === 'reach' && stackPatternProblem(value) !== null) return null;
  if (kind === 'address' && parseIpAddress(value) === null) return null;
  if (kind === 'subnet' && parseIpPrefix(value) === null) return null;
  if (kind === 'host' || kind === 'forward-auth') return hostGrant(kind, value);
  return { kind, value: kind === 'capability' ? capabilityName(value) : value };
}

/** It is spelled like the hosts of routes, or it would match none. */
function hostGrant(kind: GrantKind, pattern: string): Grant | null {
  const host = normalizeHost(pattern);
  if (host.ok) return { kind, value: host.value };
  const isPattern = pattern.includes('*') && /^[\da-z.*-]+(?<!\.)$/i.test(pattern);
  const isService = kind === 'forward-auth' && /^[\w*-]+$/.test(pattern);
  return isPattern || isService ? { kind, value: pattern.toLowerCase() } : null;
}

/** Whether `grant` allows everything that `need` stands for. */
export function covers(grant: Grant, need: Grant): boolean {
  if (grant.kind !== need.kind) return false;
  const [given = '', needed = ''] = [grant.value, need.value];
  if (grant.kind === 'bind' || grant.kind === 'device') {
    if (grant.readOnly === true && need.readOnly !== true) return false;
    return given.endsWith('/*') ? `${needed}/`.startsWith(given.slice(0, -1)) : given === needed;
  }
  if (grant.kind === 'subnet' && given !== '*') {
    const [outer, inner] = [parseIpPrefix(given), parseIpPrefix(needed)];
    return outer !== null && inner !== null && inner.length >= outer.length && prefixContains(outer, inner);
  }
  if (grant.kind === 'service-priority' && given !== '*') return Number(needed) <= Number(given);
  // `team/../ann/shop` is not below `team/*`, however its dots are encoded.
  if (grant.kind === 'follow' && given !== '*' && /\.\.|%2[5e]/i.test(needed)) return given === needed;
  // A `*` of the need can be matched only by one of the grant.
  return matchesPattern(given, needed);
}
