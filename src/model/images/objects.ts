/** The replicated record of a cluster image, and its API methods. */
import type { NodeId } from '../ids.ts';
import type { Meta } from '../meta.ts';

/** An image that nodes keep and fetch from one another. */
export interface ClusterImage {
  /** The digest of its config. */
  readonly id: string;
  readonly meta: Meta;
  /** The names that mean this image now. A later push of a name takes it away. */
  readonly names: readonly string[];
  /** The name of its last push. */
  readonly pushedAs: string;
  readonly platform: { readonly os: string; readonly architecture: string };
  /** The config and all layers, uncompressed. */
  readonly sizeBytes: number;
  /** Nodes that have a whole copy; not all of them if there are many. */
  readonly holders: readonly NodeId[];
  /** Since when nothing needs it, by the leader's wall clock. Absent while it is needed. */
  readonly unusedSince?: number;
  /** The latest builds of followed commits that gave this image. No view has them. */
  readonly builds?: readonly BuildStamp[];
  /** The stacks whose builds gave this image, the latest first (ADR 175). */
  readonly builtFor?: readonly StackBuild[];
}

/** Within its stack, the name means this image, whichever image has the name in the cluster. */
export interface StackBuild {
  /** Empty for a caller who may not see that stack. */
  readonly stack: string;
  readonly name: string;
  /** By the leader's wall clock. */
  readonly builtAt: number;
  /** @see PushedBuild.inputs. No view has it, because it would confirm a guess of a build's arguments. */
  readonly inputs?: string;
  /** The stack has built the name again, or someone has pushed it. */
  readonly isReplaced?: true;
  /** A non-admin has built it, so it does not count for an admin. */
  readonly isConfined?: true;
}

export interface BuildStamp {
  readonly stack: string;
  /** The digest of the build's inputs. */
  readonly inputs: string;
  /** @see PackedBuild.from */
  readonly from: string;
  readonly nodeId: NodeId;
  /** Orders the builds of one stack. */
  readonly number: number;
  /** A non-admin has built it, so an admin's commit gives it no name. Since feature level 10. */
  readonly isConfined?: true;
}

export interface ImageView extends Omit<ClusterImage, 'builds'> {
  /** What a service's spec names to run exactly this image. */
  readonly reference: string;
  /** The host names of the holders that are up. */
  readonly nodes: readonly string[];
  /** How many more copies the cluster is going to make. */
  readonly missingCopies: number;
  /** The services, and revisions (`STACK/NUMBER`), that need it. */
  readonly usedBy: readonly string[];
}
