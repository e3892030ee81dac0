/**
 * Members that docker's objects have and ours have elsewhere, so that templates written for `docker … inspect` go on:
 * `{{.Version.Index}}`, `{{.Spec.Mode.Replicated.Replicas}}`, `{{.Description.Engine.EngineVersion}}`. Pure.
 */

type Members = Readonly<Record<string, unknown>>;

/** Names docker has for what is a member of the same object here. */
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

/** The member that docker calls `name`; undefined when the object has none such. */
export function dockerField(object: object, name: string): unknown {
  const members = object as Members;
  const lower = name.toLowerCase();
  const alias = ALIASES[lower];
  if (alias !== undefined) return members[alias];
  if (Object.hasOwn(MODES, lower)) {
    if (members['kind'] !== MODES[lower]) return undefined;
    // A mode without settings is there all the same.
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
