/** What the readers of a pod's parts share. */
import type { Labels } from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';
import type { StackBuilder } from '../../stack-builder.ts';
import type { Claims } from '../storage/claims.ts';
import type { Manifest } from '../objects.ts';
import type { Payloads } from '../payloads.ts';
import type { Text } from './text.ts';

/** The objects that pods refer to. */
export interface Sources {
  readonly stack: StackBuilder;
  readonly payloads: Payloads;
  readonly claims: Claims;
}

export interface PodContext extends Sources {
  readonly manifest: Manifest;
  /** The name of its service within the stack. */
  readonly key: string;
  readonly spec: Field;
  readonly name: Text;
  /** Its name ends with its ordinal. */
  readonly isIndexed: boolean;
  readonly labels: Labels;
  readonly annotations: Labels;
  /** The init containers, then the others. */
  readonly containers: readonly Field[];
}
