/**
 * A network of its own for a process task: a network namespace with one veth device for each network it joins.
 *
 * Owns the namespaces `swt-<task id>` (`ip netns`). What runs in one sees the /etc of etc.ts, and so uses the
 * cluster's DNS.
 * Invariants: a namespace is made anew for each start; removing what is not there is no error; the devices go with the
 * namespace.
 */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { errorMessage, SwarmdError } from '../../../../base/errors.ts';
import { formatResolvConf } from '../../../../model/network/resolv-conf.ts';
import { createTaskEtc, removeTaskEtc, withTaskEtc } from './etc.ts';
import type { TaskNamespace } from '../../../types.ts';

const run = promisify(execFile);
/** Where version 0.1.0 put the resolv.conf of its tasks. */
const LEGACY_RESOLVERS = '/etc/netns';

/** An absolute path: tasks bring a PATH of their own. */
function tool(name: string): string {
  const folders = ['/usr/sbin', '/sbin', '/usr/bin', '/bin'];
  return folders.map((folder) => join(folder, name)).find((path) => existsSync(path)) ?? name;
}

function nameOf(taskId: string): string {
  return `swt-${taskId}`;
}

/** The host's end of a device: fifteen characters at most, the last of an id being as good as any. */
function deviceOf(taskId: string, index: number): string {
  return `swt${taskId.slice(-10)}${index}`;
}

/** The `ip` commands that put the task's devices into its namespace and on their bridges. */
export function namespaceCommands(taskId: string, { links }: TaskNamespace): string[] {
  const name = nameOf(taskId);
  const inside = `-n ${name}`;
  const devices = links.flatMap(({ bridge, address, address6, mac, gateway, mtu }, index) => {
    const device = `eth${index}`;
    return [
      `link add ${deviceOf(taskId, index)} mtu ${mtu} type veth peer name ${device} netns ${name} address ${mac} mtu ${mtu}`,
      `link set ${deviceOf(taskId, index)} master ${bridge} up`,
      `${inside} addr add ${address} dev ${device}`,
      ...(address6 === undefined ? [] : [`${inside} addr add ${address6} dev ${device} nodad`]),
      `${inside} link set ${device} up`,
      ...(gateway === undefined ? [] : [`${inside} route replace default via ${gateway} dev ${device}`]),
    ];
  });
  return [`${inside} link set lo up`, ...devices];
}

/** Makes the task's namespace, in the place of one that is left. */
export async function createNamespace(taskId: string, namespace: TaskNamespace): Promise<void> {
  const ip = tool('ip');
  const name = nameOf(taskId);
  await removeNamespace(taskId);
  try {
    await run(ip, ['netns', 'add', name]);
    for (const command of namespaceCommands(taskId, namespace)) await run(ip, command.split(' '));
    const plain = { nameservers: namespace.dnsServers, search: [], options: ['ndots:0'] };
    await createTaskEtc(taskId, namespace.resolvConf ?? formatResolvConf(plain));
  } catch (cause) {
    await removeNamespace(taskId);
    throw new SwarmdError('RUNTIME', `the task cannot join its networks: ${errorMessage(cause)}`, { cause });
  }
}

/** Removes the namespace and what it had; nothing there is success. */
export async function removeNamespace(taskId: string): Promise<void> {
  const name = nameOf(taskId);
  if (existsSync(join('/run/netns', name))) await run(tool('ip'), ['netns', 'del', name]);
  await removeTaskEtc(taskId);
  await rm(join(LEGACY_RESOLVERS, name), { recursive: true, force: true });
}

/** A command line to be run in the task's namespace by root, as the user given. */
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
