/** The version and times that the store stamps on every replicated object. */
export interface Meta {
  /** Log index of the last change. 0 before the first commit. */
  readonly version: number;
  /** Wall-clock milliseconds. */
  readonly createdAt: number;
  readonly updatedAt: number;
}

/** The meta of an object that is about to be created. The store replaces it. */
export const NEW_META: Meta = { version: 0, createdAt: 0, updatedAt: 0 };

export type Labels = Readonly<Record<string, string>>;

/** Null removes a key. */
export type LabelChanges = Readonly<Record<string, string | null>>;

export function withChanges(labels: Labels, changes: LabelChanges | undefined): Labels {
  if (changes === undefined) return labels;
  return Object.fromEntries(
    Object.entries({ ...labels, ...changes }).filter(([, value]) => value !== null),
  ) as Labels;
}

/** Label that groups the objects of a stack. */
export const STACK_LABEL = 'com.docker.stack.namespace';

/** A label of the container or its service: `engine` keeps the engine's own socket, `swarm` is the default. */
export const SOCKET_LABEL = 'swarmd.docker-socket';

export function socketChoice(ofContainer: Labels, ofService: Labels): string {
  return ofContainer[SOCKET_LABEL] ?? ofService[SOCKET_LABEL] ?? 'swarm';
}
