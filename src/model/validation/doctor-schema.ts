/** Validates what nodes return to `swarmd doctor`. Fields that a newer version adds are ignored. */
import { SwarmdError } from '../../base/errors.ts';
import type {
  Check,
  ConnectionProbe,
  Firewall,
  NodeExamination,
  OverlayProbe,
  VxlanMeasurement,
} from '../doctor.ts';
import {
  boolean,
  integer,
  listOf,
  object,
  oneOf,
  type Problems,
  type Reader,
  recordOf,
  required,
  resultOf,
  text,
} from './field-reader.ts';

/** An object with at least the given fields. */
function openObject<T extends object>(readers: { readonly [K in keyof T]-?: Reader<T[K]> }): Reader<T> {
  const entries = Object.entries<Reader<unknown>>(readers);
  const read = object<Record<string, unknown>>(
    Object.fromEntries(entries.map(([name, one]) => [name, required(one)])),
  );
  return (value, path, problems) => {
    const known = Object.entries(value ?? {}).filter(([name]) => Object.hasOwn(readers, name));
    return read(Object.fromEntries(known), path, problems) as T;
  };
}

function throwing<T>(read: Reader<T>): (value: unknown) => T {
  return (value) => {
    const problems: Problems = [];
    const result = resultOf(read(value, '', problems), problems);
    if (result.ok) return result.value;
    throw new SwarmdError('CORRUPT', `invalid response: ${result.reason}`);
  };
}

const firewalls = recordOf(
  openObject<Firewall>({
    tool: oneOf(['ufw', 'firewalld', 'iptables', 'iptables-legacy', 'nftables']),
    chain: listOf(text),
  }),
);

/** Throws CORRUPT. */
export const readExamination: (value: unknown) => NodeExamination = throwing(
  openObject<NodeExamination>({
    hostname: text,
    checks: listOf(
      openObject<Check>({
        id: text,
        status: oneOf(['ok', 'skipped', 'warning', 'fault']),
        message: text,
        remedy: text,
      }),
    ),
    firewalls: (value, path, problems) => (value === null ? null : firewalls(value, path, problems)),
    device: text,
    connections: listOf(
      openObject<ConnectionProbe>({
        nodeId: text,
        purpose: oneOf(['cluster', 'consensus']),
        host: text,
        port: integer(0, 65_535),
        outcome: oneOf(['connected', 'unreachable', 'rejected']),
        error: text,
      }),
    ),
    overlay: listOf(
      openObject<OverlayProbe>({ nodeId: text, address: text, encrypted: boolean, replied: boolean }),
    ),
  }),
);

/** Throws CORRUPT. */
export const readVxlanMeasurement: (value: unknown) => VxlanMeasurement = throwing(
  openObject<VxlanMeasurement>({ mtu: integer(0), received: recordOf(integer(0)) }),
);
