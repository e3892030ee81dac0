/** The name under which a stack's services will look for a restored volume. */
import { ok, refuse, type Result } from '../../../../base/result.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import { generationSuffix, parseAnonymous, TARGET_DIGEST_LENGTH } from '../../../../model/stack/project.ts';
import { isTemplate } from '../../../../model/task-template.ts';
import { allMounts, asVolumes } from '../../../../model/volumes/directories.ts';
import { isNamedVolume } from '../../../../model/volumes/mounts.ts';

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

/** The reason continues a sentence about the volume. */
export function renamed(renaming: Renaming, name: string): Result<NewName> {
  const { from, into, before, after } = renaming;
  const counterpart = (service: string): ServiceSpec | undefined =>
    after.find((one) => one.name === inOtherStack(renaming, service));
  const anonymous = parseAnonymous(name);
  if (anonymous !== null) {
    const former = renaming.nameOfService(anonymous.serviceId);
    const service = former && inOtherStack(renaming, former);
    if (!former || !service) return refuse('belongs to a service that was removed');
    const stem = name
      .slice(0, anonymous.prefix.length + 1 + TARGET_DIGEST_LENGTH)
      .replace(`-${anonymous.serviceId}-`, `-${renaming.idOfService(service)}-`);
    const task = counterpart(former)?.task;
    return ok({ name: stem + (task ? generationSuffix(task) : ''), service });
  }
  if (from === into) return ok({ name });
  // The same service has it at the same path, whatever the other stack's files call it.
  for (const spec of before) {
    const own = allMounts(asVolumes(spec.task)).find(({ source }) => source === name);
    const task = counterpart(spec.name)?.task;
    const mount = own && task && allMounts(asVolumes(task)).find(({ target }) => target === own.target);
    if (!mount || isTemplate(mount.source ?? '')) continue;
    return isNamedVolume(mount) && mount.volume?.subpath === own.volume?.subpath
      ? ok({ name: mount.source ?? '' })
      : refuse(`is another kind of mount in stack ${into}`);
  }
  const prefixed = inOtherStack(renaming, name);
  return prefixed === undefined
    ? refuse('has a fixed name, which both stacks would share')
    : ok({ name: prefixed });
}
