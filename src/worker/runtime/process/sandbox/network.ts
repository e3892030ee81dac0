/**
 * The network namespace of a process task, `swt-<task id>` in `ip netns`, with one veth pair per network.
 *
 * Processes in it see the /etc of etc.ts, and so use the cluster's DNS. The namespace is recreated for each start, and
 * its devices are deleted with it.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { errorMessage, SwarmdError } from '../../../../base/errors.ts';
import { formatResolvConf } from '../../../../model/network/resolv-conf.ts';
import { runBatch, TOOLS_PATH } from '../../../../system/ip-batch.ts';
import { createTaskEtc, removeTaskEtc, withTaskEtc } from './etc.ts';
import type { TaskNamespace } from '../../../types.ts';

const run = promisify(execFile);
/** Where version 0.1.0 put the resolv.conf of its tasks. */
const LEGACY_RESOLVERS = '/etc/netns';

/** The absolute path of a system tool, since the task controls PATH. */
function tool(name: string): string {
  const directories = TOOLS_PATH.split(':');
  return directories.map((directory) => join(directory, name)).find((path) => existsSync(path)) ?? name;
}

function nameOf(taskId: string): string {
  return `swt-${taskId}`;
}

/**
 * The name of the host end of a veth pair. Interface names have at most 15 characters, so only the id's end is used.
 */
function deviceOf(taskId: string, index: number): string {
  return `swt${taskId.slice(-10)}${index}`;
}

/** The `ip` commands that put the task's devices on their bridges, and then configure them in its namespace. */
export function namespaceCommands(
  taskId: string,
  { links }: TaskNamespace,
): { readonly onNode: string[]; readonly inside: string[] } {
  const onNode = links.flatMap(({ bridge, mac, mtu }, index) => [
    `link add ${deviceOf(taskId, index)} mtu ${mtu} type veth peer name eth${index} netns ${nameOf(taskId)} address ${mac} mtu ${mtu}`,
    `link set ${deviceOf(taskId, index)} master ${bridge} up`,
  ]);
  const inside = links.flatMap(({ address, address6, gateway }, index) => [
    `addr add ${address} dev eth${index}`,
    ...(address6 === undefined ? [] : [`addr add ${address6} dev eth${index} nodad`]),
    `link set eth${index} up`,
    ...(gateway === undefined ? [] : [`route replace default via ${gateway} dev eth${index}`]),
  ]);
  return { onNode, inside: ['link set lo up', ...inside] };
}

/** Creates the task's namespace, replacing a leftover one. */
export async function createNamespace(taskId: string, namespace: TaskNamespace): Promise<void> {
  const { onNode, inside } = namespaceCommands(taskId, namespace);
  const name = nameOf(taskId);
  await removeNamespace(taskId);
  try {
    await run(tool('ip'), ['netns', 'add', name]);
    await runBatch('ip', onNode);
    await runBatch('ip', inside, ['-n', name]);
    const plain = { nameservers: namespace.dnsServers, search: [], options: ['ndots:0'] };
    await createTaskEtc(taskId, namespace.resolvConf ?? formatResolvConf(plain));
  } catch (cause) {
    await removeNamespace(taskId);
    throw new SwarmdError('RUNTIME', `the task cannot join its networks: ${errorMessage(cause)}`, { cause });
  }
}

export function namespacePath(taskId: string): string {
  return join('/run/netns', nameOf(taskId));
}

/** The address at which the task is known; undefined on the node's network. */
export function ownAddressIn(namespace: TaskNamespace | undefined): string | undefined {
  return namespace?.ownAddress ?? namespace?.links[0]?.address.split('/')[0];
}

export function hasNamespace(taskId: string): boolean {
  return existsSync(namespacePath(taskId));
}

/** Removes the namespace and its files. Idempotent. */
export async function removeNamespace(taskId: string): Promise<void> {
  const name = nameOf(taskId);
  if (hasNamespace(taskId)) await run(tool('ip'), ['netns', 'del', name]);
  await removeTaskEtc(taskId);
  await rm(join(LEGACY_RESOLVERS, name), { recursive: true, force: true });
}

/** Wraps `argv` to run on the node's network with its own resolv.conf, which `removeNamespace` removes. Needs root. */
export async function withResolver(
  taskId: string,
  resolvConf: string,
  argv: readonly string[],
): Promise<string[]> {
  await removeTaskEtc(taskId);
  await createTaskEtc(taskId, resolvConf);
  return [
    tool('unshare'),
    '--mount',
    '--propagation',
    'slave',
    '--',
    ...withTaskEtc(taskId, tool('mount'), argv),
  ];
}

/** Wraps `argv` to run in the task's network namespace as `user`. The result must be started by root. */
export function insideNamespace(
  taskId: string,
  argv: readonly string[],
  user: { readonly uid: number | null; readonly gid: number | null },
): string[] {
  const ids = [
    ...(user.uid === null ? [] : [`--reuid=${user.uid}`]),
    ...(user.gid === null ? [] : [`--regid=${user.gid}`, '--clear-groups']),
  ];
  const as = ids.length === 0 ? [] : [tool('setpriv'), ...ids, '--'];
  return [
    tool('ip'),
    'netns',
    'exec',
    nameOf(taskId),
    ...withTaskEtc(taskId, tool('mount'), [...as, ...argv]),
  ];
}
