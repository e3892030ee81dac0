/** Two stacks and a service outside stacks, with marked values, and a check that responses do not hold the marks. */
import assert from 'node:assert/strict';
import { type Authority, type Caller, includesRole } from '../../../src/model/access/caller.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../../../src/model/api.ts';
import type { ConfigId, NetworkId, SecretId } from '../../../src/model/ids.ts';
import { STACK_LABEL } from '../../../src/model/objects.ts';
import type { ContainerSpec, ServiceSpec } from '../../../src/model/spec.ts';
import type { StackDefinition } from '../../../src/model/stack/definition.ts';
import { aNetwork, aServiceSpec, aTaskSpec } from '../fixtures/builders.ts';

export type Call = <M extends ApiMethod>(method: M, params: ApiParams<M>) => Promise<ApiResult<M>>;

/** The stack of the scoped callers, and that of their neighbour. No random id or certificate has a hyphen. */
export const OWN = 'shop';
export const NEIGHBOUR = 'the-bank';
export const LOOSE = 'the-loose-one';

export const authorities = {
  viewer: { role: 'viewer', stacks: null },
  'scoped-viewer': { role: 'viewer', stacks: [`${OWN}*`] },
  deployer: { role: 'deployer', stacks: [`${OWN}*`] },
  operator: { role: 'operator', stacks: null },
  admin: { role: 'admin', stacks: null },
} as const satisfies Readonly<Record<string, Authority>>;

export type CallerName = keyof typeof authorities;
export const callerNames = Object.keys(authorities) as readonly CallerName[];

export function aCaller(name: CallerName): Caller {
  return { name, via: 'token', from: '127.0.0.1', identityId: `id-of-${name}`, ...authorities[name] };
}

/** In every value that a viewer may not see. */
export const VALUE_MARK = 'marked-value';
export const SECRET_MARK = 'marked-secret';

export const base64 = (text: string): string => Buffer.from(text).toString('base64');

const file = { uid: '0', gid: '0', mode: 0o444 };

/** A service with a marked value in each setting that is masked. */
export function markedService(stack: string, version = 1): ServiceSpec {
  const value = `${VALUE_MARK}-${stack}-${version}`;
  const plain: ContainerSpec = { ...aTaskSpec().container, image: `${stack}:1`, env: [`PASSWORD=${value}`] };
  const volume = { driverOptions: { type: 'tmpfs', device: 'tmpfs', o: value } };
  const container: ContainerSpec = {
    ...plain,
    mounts: [{ type: 'volume', source: `${stack}_data`, target: '/data', readOnly: false, volume }],
    secrets: [{ id: '' as SecretId, name: `${stack}_key`, file: { name: 'key', ...file } }],
    configs: [{ id: '' as ConfigId, name: `${stack}_settings`, file: { name: '/settings', ...file } }],
    probes: { readiness: { action: { kind: 'http', port: 80, headers: { Authorization: value } } } },
  };
  return aServiceSpec(`${stack}_web`, {
    labels: { [STACK_LABEL]: stack },
    dockerEcho: JSON.stringify({ Note: value }),
    task: aTaskSpec({
      container,
      initContainers: [{ name: 'migrate', container: plain }],
      sidecars: [{ name: 'proxy', container: plain }],
      logDriver: { name: 'json-file', options: { tag: value } },
      networks: [{ target: `${stack}_net` as NetworkId, aliases: [], driverOptions: { note: value } }],
    }),
  });
}

export function markedStack(stack: string, version = 1): StackDefinition {
  const labels = { [STACK_LABEL]: stack };
  const driverOptions = { note: `${VALUE_MARK}-${stack}` };
  return {
    name: stack,
    services: [markedService(stack, version)],
    networks: [{ ...aNetwork('').spec, name: `${stack}_net`, labels, driver: 'bridge', driverOptions }],
    secrets: [{ name: `${stack}_key`, labels, data: base64(SECRET_MARK) }],
    configs: [{ name: `${stack}_settings`, labels, data: base64(VALUE_MARK) }],
    external: { networks: [], secrets: [], configs: [] },
    versioned: { secrets: [], configs: [] },
    package: { name: stack, version: '1', file: 'p.yml', text: VALUE_MARK, values: { size: VALUE_MARK } },
  };
}

/** Deploys each stack twice, so that its service has a previous spec. `call` is an admin's. */
export async function plantMarks(call: Call): Promise<void> {
  for (const version of [1, 2]) {
    for (const stack of [OWN, NEIGHBOUR]) {
      const definition = markedStack(stack, version);
      await call('stack.apply', { stack, definition, revision: null, prune: false, digest: null });
    }
  }
  const container = { ...aTaskSpec().container, env: [`PASSWORD=${VALUE_MARK}`] };
  await call('service.create', { spec: aServiceSpec(LOOSE, { task: aTaskSpec({ container }) }) });
}

/** The ids of the objects that are out of the scoped callers' reach. */
export async function neighbourIds(call: Call): Promise<string[]> {
  const stack = NEIGHBOUR;
  const lists = await Promise.all([
    call('service.list', { stack }),
    call('network.list', { stack }),
    call('secret.list', { stack }),
    call('config.list', { stack }),
    call('task.list', { service: null, node: null, stack }),
    call('task.list', { service: LOOSE, node: null, stack: null }),
  ]);
  return [...lists.flat(), await call('service.inspect', { ref: LOOSE })].map(({ id }) => id);
}

/** What no response to the caller may hold. */
export function forbiddenMarks({ role, stacks }: Authority, ids: readonly string[]): string[] {
  return [
    ...[SECRET_MARK, base64(SECRET_MARK)],
    ...(role === 'admin' ? [] : ['SWMTKN-', 'PRIVATE KEY']),
    ...(includesRole(role, 'deployer') ? [] : [VALUE_MARK, base64(VALUE_MARK)]),
    ...(stacks === null ? [] : [NEIGHBOUR, LOOSE, ...ids]),
  ];
}

export function assertUnmarked(text: string, marks: readonly string[], what: string): void {
  for (const mark of marks) {
    const at = text.indexOf(mark);
    assert.equal(at, -1, `${what} holds ${mark}: ${text.slice(Math.max(0, at - 200), at + 100)}`);
  }
}
