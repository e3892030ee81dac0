/** What the readers of apps and pods take and return. */
import type { Labels, TaskSpec } from '../../../model/spec.ts';
import type { Field } from '../field.ts';
import type { StackBuilder } from '../stack-builder.ts';
import type { Definition } from './definitions.ts';
import type { Parameterized } from './docker-parameters.ts';
import type { Networking } from './networks.ts';
import type { Port } from './ports.ts';

export interface Context {
  readonly definition: Definition;
  /** The service's key in the stack. */
  readonly key: string;
  readonly stack: StackBuilder;
}

/** An app or pod, before it is connected to the others. Its task has no networks yet. */
export interface Workload extends Context, Parameterized {
  readonly labels: Labels;
  readonly replicas: number;
  readonly networking: Networking;
  readonly ports: readonly Port[];
  readonly upgradeStrategy: Field | undefined;
}

/** Whether the task has a volume that outlives it, and that two tasks cannot use at once. */
export function isStateful({ container, sidecars = [] }: TaskSpec): boolean {
  return [container, ...sidecars.map((one) => one.container)].some(({ mounts }) =>
    mounts.some(({ volume }) => volume !== undefined && volume.scope === undefined),
  );
}
