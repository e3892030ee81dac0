/** Finds the data that a policy on a mount means, where no spec has its name. */
import type { Service } from '../../model/objects.ts';
import { hostData } from '../../model/placement/host-paths.ts';
import { parseAnonymous } from '../../model/stack/project.ts';
import { boundPath } from '../../model/volumes/directories.ts';
import { anonymousSuffix } from '../../model/volumes/mount-digest.ts';
import { isAnonymousVolume } from '../../model/volumes/mounts.ts';
import { mountsOfVolume } from '../../model/volumes/policy-rules.ts';

export function isMountedAs({ id, spec }: Service, source: string, name: string): boolean {
  return mountsOfVolume(spec, source).some((mount) => {
    if (mount.type === 'bind')
      return hostData(spec, spec.task).some((one) => one.name === name && one.path === boundPath(mount));
    if (!isAnonymousVolume(mount)) return mount.source === name;
    if (parseAnonymous(name)?.serviceId !== id) return false;
    return name.endsWith(anonymousSuffix(mount.target, spec.task));
  });
}
