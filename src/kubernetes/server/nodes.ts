/** The verbs update and patch of a Node, which become `node.update` (ADR 151). */
import { deepEqual } from '../../base/deep-equal.ts';
import { hasCode } from '../../base/errors.ts';
import type { ClusterNode, Task } from '../../model/objects.ts';
import { placementCheck } from '../../model/placement/requirements.ts';
import type { NodeSpec } from '../../model/spec.ts';
import { holdsPlace, isActive, isDesired } from '../../model/task-state.ts';
import { parseNodeSpec } from '../../model/validation/objects.ts';
import { decodeBody } from '../../manager/controllers/kubernetes/schema/decode.ts';
import type { WriteInput } from '../../manager/controllers/kubernetes/schema/prepare.ts';
import { conflict, invalid } from '../../manager/controllers/kubernetes/schema/status.ts';
import { nodeSpecOf, refusedChanges } from '../../manager/controllers/kubernetes/views/nodes.ts';
import { type Call, callMethod, contentTypeOf, findObject, readBody, requireObject } from './call.ts';
import { writeStatusOf } from './failures.ts';
import { formOf } from './forms.ts';
import { jsonReply, type Reply } from './replies.ts';
import { ATTEMPTS_MAX, isDryRun, prepare, requireUid, versionOf } from './writes.ts';

const NO_BALANCER = 'node.kubernetes.io/exclude-from-external-load-balancers';

export async function changeNode(call: Call): Promise<Reply> {
  const { resource, target } = call;
  const [contentType, body] = [contentTypeOf(call), await readBody(call)];
  const input: WriteInput =
    target.verb === 'patch'
      ? { kind: 'patch', contentType, body }
      : { kind: 'replace', document: decodeBody(contentType, body) };
  const { uid = '' } = (await requireObject(call)).object.metadata;
  for (let attempt = 1; ; attempt++) {
    // The node is read before its view, so the check of the node's version covers both.
    const node = await callMethod(call, 'node.inspect', { ref: uid });
    try {
      return await write(call, node, input);
    } catch (error) {
      if (!hasCode(error, 'CONFLICT') || attempt === ATTEMPTS_MAX)
        throw writeStatusOf(error, resource, target.name);
    }
  }
}

async function write(call: Call, node: ClusterNode, input: WriteInput): Promise<Reply> {
  const { resource, target, query } = call;
  const dryRun = isDryRun(query.getAll('dryRun'));
  const found = await requireObject(call);
  const before = found.object;
  const { document, warnings: ofInput } = prepare(call, found, input);
  for (const uid of [node.id, document.metadata.uid]) requireUid(call, before, uid);
  const changedAt = Math.min(Number(before.metadata.resourceVersion), node.meta.version);
  if ((versionOf(document.metadata.resourceVersion) ?? changedAt) < changedAt)
    throw conflict(resource, target.name);

  const spec = nodeSpecOf(node.spec, document);
  const parsed = parseNodeSpec(spec);
  const causes = [
    ...refusedChanges(before, document),
    ...(parsed.ok ? [] : [{ reason: 'FieldValueInvalid', field: 'spec', message: parsed.reason }]),
  ];
  if (causes.length > 0) throw invalid(resource, target.name, causes);
  const warnings = [...ofInput, ...(await differences(call, node, spec))];
  const predicted = { ...document, status: before['status'] };
  if (dryRun || deepEqual(spec, nodeSpecOf(node.spec, before)))
    return jsonReply(formOf(call).one(predicted), 200, warnings);

  const result = await callMethod(call, 'node.update', { ref: node.id, version: node.meta.version, spec });
  // A failed read must not make the change look failed.
  const after = await findObject(call).catch(() => null);
  return jsonReply(formOf(call).one(after?.object ?? predicted), 200, [
    ...warnings,
    ...(result.warnings ?? []),
  ]);
}

/** Warnings where the change does more or less than in Kubernetes. */
async function differences(call: Call, node: ClusterNode, spec: NodeSpec): Promise<string[]> {
  const { name } = call.target;
  const all = await callMethod(call, 'task.list', { service: null, node: node.id, stack: null });
  // Global tasks follow labels, and outlast a drain, as a DaemonSet's pods do.
  const tasks = all.filter((task) => task.slot > 0 && isDesired(task) && holdsPlace(task));
  const leaving = tasks.filter(
    (task) =>
      spec.availability === 'active' &&
      isActive(task) &&
      !placementCheck(task.spec.placement)({ ...node, spec }),
  );
  const isCordon = node.spec.availability === 'active' && spec.availability !== 'active';
  const unlisted = isCordon ? await withoutPods(call, tasks) : [];
  return [
    leaving.length > 0 &&
      `the tasks of ${serviceNames(leaving)} stop on ${name}, whose labels do not match their placement`,
    unlisted.length > 0 &&
      `kubectl drain leaves the tasks of ${serviceNames(unlisted)}, which it does not list as pods; to move them: swarmd node update --availability drain ${name}`,
    NO_BALANCER in spec.labels &&
      !(NO_BALANCER in node.spec.labels) &&
      `the label ${NO_BALANCER} has no effect by itself; choose the nodes with "swarmd swarm update --ingress-constraint-add"`,
  ].filter((warning) => warning !== false);
}

async function withoutPods(
  { reader, target, signal, caller }: Call,
  tasks: readonly Task[],
): Promise<Task[]> {
  const pods = { kind: 'Pod', namespace: null, fieldSelector: `spec.nodeName=${target.name}` };
  const listed = new Set((await reader.servicesOf(pods, signal, caller)).values().map(({ id }) => id));
  return tasks.filter(({ serviceId }) => !listed.has(serviceId));
}

function serviceNames(tasks: readonly Task[]): string {
  const names = [...new Set(tasks.map((task) => task.serviceAnnotations.name))].sort();
  const more = names.splice(5).length;
  return names.join(', ') + (more === 0 ? '' : ` and ${more} more`);
}
