/** Pods whose interface on the ingress network is made by their node, and not by the engine (ADR 111). */
import type { NodeDescription } from '../objects.ts';
import type { TaskSpec } from '../spec.ts';
import { usesNodeKernel } from './engine-runtimes.ts';
import { isNamesOnly } from './names-only.ts';
import { isKubernetesPod } from './reach.ts';

/** A pod of Kubernetes: a pause container holds its network namespace, and its stack's network has the default route. */
export function isLinkable({ pod, container, runtime, engineRuntime, networks }: TaskSpec): boolean {
  const isPod = pod !== undefined && isKubernetesPod({ container });
  return isPod && runtime === 'docker' && usesNodeKernel(engineRuntime) && networks.length > 0;
}

/** Whether a task can get further routed and published ports while it runs. Without `node`: on some node. */
export function gainsPortsInPlace(spec: TaskSpec, node?: NodeDescription): boolean {
  return (
    isLinkable(spec) && (node === undefined || node.linksPods === true || spec.networks.some(isNamesOnly))
  );
}
