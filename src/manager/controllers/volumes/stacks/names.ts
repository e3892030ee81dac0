/** The name under which a stack's services will look for a restored volume. */
import { ok, refuse, type Result } from '../../../../base/result.ts';
import { allMounts } from '../../../../model/pod.ts';
import type { Mount, ServiceSpec } from '../../../../model/spec.ts';
import { generationSuffix, parseAnonymous, TARGET_DIGEST_LENGTH } from '../../../../model/stack/project.ts';
import { nameInSlot, namesOf } from '../../../../model/volumes/policy-rules.ts';
import type { ServiceId } from '../../../../model/ids.ts';
import { repositoryOf } from '../../../../model/image-reference.ts';
import { asVolumes } from '../../../../model/volumes/directories.ts';
import { classifyMount, followsSlot } from '../../../../model/volumes/mounts.ts';

export interface Renaming {
  readonly from: string;
  readonly into: string;
  /** The services that wrote the data, and those that will run on it. */
  readonly before: readonly ServiceSpec[];
  readonly after: readonly ServiceSpec[];
  nameOfService(id: string): string | undefined;
  /** The id that the service has, or will get. */
  idOfService(name: string): string;
}

export interface NewName {
  readonly name: string;
  /** Of an anonymous volume. */
  readonly service?: string;
}

function inOtherStack({ from, into }: Renaming, name: string): string | undefined {
  if (from === into) return name;
  return name.startsWith(`${from}_`) ? into + name.slice(from.length) : undefined;
}

const NO_ID = '' as ServiceId;

const mountsOf = ({ task }: ServiceSpec): readonly Mount[] => allMounts(asVolumes(task));

/** A chart names its workloads after the release. Then it is the only one with that image and path. */
function counterpart(renaming: Renaming, spec: ServiceSpec, path: string): ServiceSpec | undefined {
  const { before, after } = renaming;
  const isAlike = (one: ServiceSpec): boolean =>
    repositoryOf(one.task.container.image) === repositoryOf(spec.task.container.image) &&
    mountsOf(one).some(({ target }) => target === path);
  const isUnique = [before, after].every((all) => all.filter(isAlike).length === 1);
  return (
    after.find(({ name }) => name === inOtherStack(renaming, spec.name)) ??
    (isUnique ? after.find(isAlike) : undefined)
  );
}

/** The reason continues a sentence about the volume. */
export function renamed(renaming: Renaming, name: string): Result<NewName> {
  const { from, into, before, after } = renaming;
  const anonymous = parseAnonymous(name);
  if (anonymous !== null) {
    const former = renaming.nameOfService(anonymous.serviceId);
    const service = former && inOtherStack(renaming, former);
    if (!former || !service) return refuse('belongs to a service that was removed');
    const stem = name
      .slice(0, anonymous.prefix.length + 1 + TARGET_DIGEST_LENGTH)
      .replace(`-${anonymous.serviceId}-`, `-${renaming.idOfService(service)}-`);
    const task = after.find((one) => one.name === service)?.task;
    return ok({ name: stem + (task ? generationSuffix(task) : ''), service });
  }
  if (from === into) return ok({ name });
  // The same service has it at the same path, whatever the other stack's files call it.
  for (const spec of before) {
    const slotOf = ({ source = '' }: Mount): number =>
      [...namesOf({ id: NO_ID, spec }, source)].indexOf(name) + 1;
    const own = mountsOf(spec).find((one) => slotOf(one) > 0);
    const other = own && counterpart(renaming, spec, own.target);
    const mount = other && mountsOf(other).find(({ target }) => target === own.target);
    if (!mount || !own || !other) continue;
    return followsSlot(classifyMount(mount)) && mount.volume?.subpath === own.volume?.subpath
      ? ok({ name: nameInSlot(mount.source ?? '', { id: NO_ID, spec: other }, slotOf(own)) })
      : refuse(`is another kind of mount in stack ${into}`);
  }
  const prefixed = inOtherStack(renaming, name);
  return prefixed === undefined
    ? refuse('has a fixed name, which both stacks would share')
    : ok({ name: prefixed });
}
