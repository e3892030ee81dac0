/**
 * Maps Docker's field names to ours, so that templates written for `docker … inspect` keep working:
 * `{{.Version.Index}}`, `{{.Spec.Mode.Replicated.Replicas}}`, `{{.Description.Engine.EngineVersion}}`.
 */

type Members = Readonly<Record<string, unknown>>;

/** Docker's names, in lower case, for fields of the same object. */
const ALIASES: Readonly<Record<string, string>> = {
  addr: 'address',
  containerspec: 'container',
  endpointspec: 'endpoint',
  maxreplicas: 'maxReplicasPerNode',
  restartpolicy: 'restart',
  rollbackconfig: 'rollback',
  tasktemplate: 'task',
  updateconfig: 'update',
};

const MODES: Readonly<Record<string, string>> = {
  replicated: 'replicated',
  global: 'global',
  replicatedjob: 'replicated-job',
  globaljob: 'global-job',
};

/** The field that Docker calls `name`; undefined if the object has none. */
export function dockerField(object: object, name: string): unknown {
  const members = object as Members;
  const lower = name.toLowerCase();
  const alias = ALIASES[lower];
  if (alias !== undefined) return members[alias];
  if (Object.hasOwn(MODES, lower)) {
    if (members['kind'] !== MODES[lower]) return undefined;
    // A mode without settings must still be truthy.
    return Object.keys(members).length > 1 ? members : true;
  }
  if (lower === 'engine' && Object.hasOwn(members, 'engineVersion')) return members;
  return metaMember(members['meta'], lower);
}

function metaMember(meta: unknown, lower: string): unknown {
  if (typeof meta !== 'object' || meta === null) return undefined;
  const { version, createdAt, updatedAt } = meta as Members;
  if (lower === 'version') return { Index: version };
  const at = lower === 'createdat' ? createdAt : lower === 'updatedat' ? updatedAt : undefined;
  return typeof at === 'number' ? new Date(at).toISOString() : undefined;
}
