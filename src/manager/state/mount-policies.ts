/** Finds the data that a policy on a mount means, where no spec has its name. */
import { hash } from 'node:crypto';
import { resolve } from 'node:path/posix';
import type { Service } from '../../model/objects.ts';
import { hostData } from '../../model/placement/host-paths.ts';
import { generationSuffix, parseAnonymous, TARGET_DIGEST_LENGTH } from '../../model/stack/project.ts';
import { boundPath } from '../../model/volumes/directories.ts';
import { isAnonymousVolume } from '../../model/volumes/mounts.ts';
import { mountsOfVolume } from '../../model/volumes/policy-rules.ts';

export function isMountedAs({ id, spec }: Service, source: string, name: string): boolean {
  return mountsOfVolume(spec, source).some((mount) => {
    if (mount.type === 'bind')
      return hostData(spec, spec.task).some((one) => one.name === name && one.path === boundPath(mount));
    if (!isAnonymousVolume(mount)) return mount.source === name;
    if (parseAnonymous(name)?.serviceId !== id) return false;
    const digest = hash('sha256', resolve('/', mount.target)).slice(0, TARGET_DIGEST_LENGTH);
    return name.endsWith(`-${digest}${generationSuffix(spec.task)}`);
  });
}
