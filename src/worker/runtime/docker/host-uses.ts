/** Remembers how a project's services last had their host paths. The managers keep that only for volumes (ADR 169). */
import { hash } from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import type { HostUses } from '../../../model/stack/project.ts';
import { dataUses } from '../../../model/volumes/data-use.ts';
import { traitsOf } from '../../../model/workload/traits.ts';

const directoryOf = (dataDir: string, stack: string): string =>
  join(dataDir, 'host-uses', hash('sha256', stack));

export async function recordHostUses(
  dataDir: string,
  { id, meta, serviceAnnotations, spec }: Task,
): Promise<void> {
  if (!traitsOf(serviceAnnotations).isCheckedForRenames) return;
  const { name: service, labels } = serviceAnnotations;
  const paths = [...dataUses({ task: spec })].flatMap(([name, use]) =>
    name.startsWith('/') ? { name, use } : [],
  );
  const uses: HostUses = { service, createdAt: meta.createdAt, paths };
  const directory = directoryOf(dataDir, labels[STACK_LABEL] ?? '');
  const path = join(directory, `${hash('sha256', service)}.json`);
  try {
    if (paths.length === 0) return await rm(path, { force: true });
    await mkdir(directory, { recursive: true, mode: 0o700 });
    // Tasks are created concurrently, so each has its own temporary file.
    await writeFile(`${path}.${id}`, JSON.stringify(uses));
    await rename(`${path}.${id}`, path);
  } catch {
    // A full disk must not keep the task from starting.
  }
}

/** The recorded uses of `paths`. */
export async function hostUses(
  dataDir: string,
  stack: string,
  paths: readonly string[],
): Promise<HostUses[]> {
  const directory = directoryOf(dataDir, stack);
  const files = (await readdir(directory).catch(() => [])).filter((name) => name.endsWith('.json'));
  const uses = await Promise.all(
    files.map((name) =>
      readFile(join(directory, name), 'utf8')
        .then((text) => JSON.parse(text) as HostUses)
        // A power loss may leave the file empty.
        .catch(() => []),
    ),
  );
  return uses.flat().map((one) => ({ ...one, paths: one.paths.filter(({ name }) => paths.includes(name)) }));
}
