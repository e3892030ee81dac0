/** What the builds of a stack's commit may use (ADR 160). The leader decides, and the building node enforces. */
export interface BuildRights {
  readonly stack: string;
  /** False if an admin follows the repository. */
  readonly isConfined: boolean;
  readonly hasHostNetwork: boolean;
  /** Patterns of the images on the engine that a confined build may use although no registry serves them. */
  readonly baseImages: readonly string[];
}
