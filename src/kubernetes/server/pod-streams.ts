/** The subresources of a Pod that reach its task: log, exec, attach and portforward. */
import { hasCode } from '../../base/errors.ts';
import type { ServiceLogsParams } from '../../model/api.ts';
import { type KubernetesDocument, listAt, valueAt } from '../../model/kubernetes/document.ts';
import type { ChannelPurpose, TaskChannel } from '../../model/task-io.ts';
import { readChannelParams } from '../../model/validation/task-io-schema.ts';
import { badRequest, notFound } from '../../manager/controllers/kubernetes/schema/status.ts';
import { LOG_PROTOCOLS, logText, serveLog } from '../streams/logs.ts';
import {
  FORWARD_PROTOCOLS,
  serveForwarding,
  CHANNELS_PROTOCOL,
  parsePorts,
  serveChannels,
} from '../streams/port-forward.ts';
import { COMMAND_PROTOCOLS, serveCommand } from '../streams/remote-command.ts';
import { accept, negotiate } from '../streams/upgrade.ts';
import { textAt } from '../../manager/controllers/kubernetes/views/fields.ts';
import type { FoundPod } from '../../manager/controllers/kubernetes/views/pods.ts';
import type { Call } from './call.ts';
import { type Reply, textReply } from './replies.ts';
import { countOf, isSet } from './target.ts';

interface Container {
  readonly pod: KubernetesDocument;
  /** Kubernetes' name. */
  readonly name: string;
  readonly taskId: string;
  /** swarmd's name, unless it is the main container. */
  readonly member: { readonly container?: string };
}

async function requirePod(call: Call): Promise<FoundPod & { readonly taskId: string }> {
  const { reader, target, resource, signal, caller } = call;
  const pod = await reader.findPod(target.namespace, target.name, signal, caller);
  if (pod === undefined) throw notFound(resource, target.name);
  if (!pod.task?.nodeId) throw badRequest(`pod ${target.name} does not have a host assigned`);
  return { ...pod, taskId: pod.task.id };
}

async function requireContainer(call: Call): Promise<Container> {
  const { document: pod, containers, taskId } = await requirePod(call);
  const names = listAt(pod, 'spec', 'containers').map((one) => textAt(one, 'name'));
  const name = call.query.get('container') || (names.length === 1 ? names[0] : undefined);
  const title = `pod ${pod.metadata.name}`;
  if (name === undefined)
    throw badRequest(`a container name must be specified for ${title}, choose one of: [${names.join(' ')}]`);
  const container = containers.get(name);
  if (container === undefined) throw badRequest(`container ${name} is not valid for ${title}`);
  return { pod, name, taskId, member: container === '' ? {} : { container } };
}

function statusOf(pod: KubernetesDocument, name: string): unknown {
  const all = ['containerStatuses', 'initContainerStatuses'].flatMap((list) => listAt(pod, 'status', list));
  return all.find((status) => textAt(status, 'name') === name);
}

/** Whether it is a container of `kubectl run -i` that has started. */
function awaitsFirstClient(pod: KubernetesDocument, name: string): boolean {
  const container = listAt(pod, 'spec', 'containers').find((one) => textAt(one, 'name') === name);
  return valueAt(container, 'stdinOnce') === true && textAt(pod, 'status', 'phase') !== 'Pending';
}

/** Since 1.36, `kubectl run` prints the log before it attaches. The attachment has that output too. */
function precedesAttach({ request: { headers }, query }: Call, { pod, name }: Container): boolean {
  const minor = Number(/^kubectl[^/]*\/v1\.(\d+)/.exec(headers['user-agent'] ?? '')?.[1]);
  const isFirstRead = minor >= 36 && headers['kubectl-command'] === 'kubectl run' && !query.has('sinceTime');
  return isFirstRead && awaitsFirstClient(pod, name) && textAt(pod, 'status', 'phase') === 'Running';
}

export async function log(call: Call): Promise<Reply> {
  const { query, endpoint, caller, signal } = call;
  const [tail, seconds, limitBytes] = ['tailLines', 'sinceSeconds', 'limitBytes'].map((key) =>
    countOf(query, key),
  );
  const sinceTime = query.get('sinceTime');
  const sinceMs = sinceTime
    ? Date.parse(sinceTime)
    : seconds
      ? Math.max(0, Date.now() - seconds * 1_000)
      : null;
  if (Number.isNaN(sinceMs))
    throw badRequest('invalid sinceTime: must be a time such as 2027-01-31T12:00:00Z');
  const container = await requireContainer(call);
  if (precedesAttach(call, container)) return textReply('');
  const status = statusOf(container.pod, container.name);
  const title = `container "${container.name}" in pod "${call.target.name}"`;
  const previous = isSet(query, 'previous');
  const hasRun = valueAt(status, 'lastState', 'terminated') !== undefined;
  if (previous && !hasRun) throw badRequest(`previous terminated ${title} not found`);
  const waiting = status === undefined ? 'ContainerCreating' : textAt(status, 'state', 'waiting', 'reason');
  if (waiting !== '' && !hasRun) throw badRequest(`${title} is waiting to start: ${waiting}`);
  const params: ServiceLogsParams = {
    ref: container.taskId,
    follow: isSet(query, 'follow') && !previous && valueAt(status, 'state', 'running') !== undefined,
    tail: tail ?? null,
    sinceMs,
    ...container.member,
    ...(previous && { previous }),
  };
  const chunks = logText({
    params,
    hasTimestamps: isSet(query, 'timestamps'),
    limitBytes: limitBytes || Infinity,
    signal,
    read: (one, until) => endpoint.serviceLogs(one, until, caller),
    exited: (until) => exitOf(call, container, until),
  });
  if (call.upgrade !== null) {
    const handshake = negotiate(call.upgrade, LOG_PROTOCOLS);
    return { serve: () => serveLog(handshake, chunks) };
  }
  if (params.follow) return { contentType: 'text/plain', chunks };
  // A node that cannot be read then gives an error status instead of an empty log.
  const first = await chunks.next();
  async function* all(): AsyncGenerator<Buffer> {
    await using rest = chunks;
    if (first.done !== true) yield first.value;
    yield* rest;
  }
  return { contentType: 'text/plain', chunks: all() };
}

/** Resolves once the run of the container that the request saw is over. */
async function exitOf(
  { reader, target, caller }: Call,
  { pod, name }: Container,
  signal: AbortSignal,
): Promise<void> {
  const query = { kind: 'Pod', namespace: target.namespace, name: target.name };
  const runOf = (one: KubernetesDocument): unknown => valueAt(statusOf(one, name), 'restartCount');
  const isRunning = (now: KubernetesDocument | undefined): boolean =>
    now !== undefined &&
    now.metadata.uid === pod.metadata.uid &&
    runOf(now) === runOf(pod) &&
    valueAt(statusOf(now, name), 'state', 'running') !== undefined;
  for (;;) {
    const { items, resourceVersion } = await reader.list(query, signal, caller);
    if (!isRunning(items[0])) return;
    try {
      for await (const event of reader.watch(query, resourceVersion, signal, caller))
        if (event.type === 'DELETED' || (event.type !== 'BOOKMARK' && !isRunning(event.object))) return;
    } catch (error) {
      if (!hasCode(error, 'CONFLICT')) throw error;
    }
  }
}

function openChannel(
  { endpoint, signal, caller }: Call,
  ref: string,
  purpose: ChannelPurpose,
): Promise<TaskChannel> {
  const params = readChannelParams({ ref, purpose });
  if (!params.ok) throw badRequest(params.reason);
  return endpoint.openChannel(params.value, signal, caller);
}

/** Serves exec and attach. The channel opens before the upgrade, so that a denial has its HTTP status. */
export async function command(call: Call): Promise<Reply> {
  const { upgrade, query, target } = call;
  const { pod, name, taskId, member } = await requireContainer(call);
  const [stdin, stdout, tty] = [isSet(query, 'stdin'), isSet(query, 'stdout'), isSet(query, 'tty')];
  const stderr = isSet(query, 'stderr') && !tty;
  if (!stdin && !stdout && !stderr) throw badRequest('you must specify at least 1 of stdin, stdout, stderr');
  const handshake = negotiate(upgrade, COMMAND_PROTOCOLS);
  const isAttach = target.subresource === 'attach';
  // The node keeps the output of a run that has ended before its client came.
  const isKept = isAttach && awaitsFirstClient(pod, name);
  if (!isKept && valueAt(statusOf(pod, name), 'state', 'running') === undefined)
    throw badRequest(`container "${name}" in pod "${target.name}" is not running`);
  const purpose: ChannelPurpose = isAttach
    ? { kind: 'attach', stdin, ...member }
    : { kind: 'exec', command: query.getAll('command'), env: [], tty, stdin, detach: false, ...member };
  const channel = await openChannel(call, taskId, purpose);
  return {
    serve: async () =>
      await serveCommand(
        await accept(handshake),
        handshake,
        { stdin, stdout, stderr, tty, isAttach },
        channel,
      ),
  };
}

export async function portForward(call: Call): Promise<Reply> {
  const { taskId } = await requirePod(call);
  const handshake = negotiate(call.upgrade, FORWARD_PROTOCOLS);
  const dial = (port: number): Promise<TaskChannel> => openChannel(call, taskId, { kind: 'dial', port });
  if (handshake.subprotocol !== CHANNELS_PROTOCOL)
    return { serve: async () => await serveForwarding(await accept(handshake), dial) };
  const ports = parsePorts(call.query.getAll('ports'));
  return { serve: async () => await serveChannels(await accept(handshake), ports, dial) };
}
