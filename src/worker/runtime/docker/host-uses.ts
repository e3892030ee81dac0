/** Remembers how a stack's services last had their host paths. The managers keep that only for volumes (ADR 169). */
import { hash } from 'node:crypto';
import { mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isDeleted, type LogDeletion } from '../../../model/logs/retention.ts';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import type { HostUses } from '../../../model/stack/project.ts';
import { dataUses } from '../../../model/volumes/data-use.ts';
import { formatOfTask, isComposeFormat } from '../../../model/workload/format-advice.ts';

const directoryOf = (dataDir: string, stack: string): string =>
  join(dataDir, 'host-uses', hash('sha256', stack));
const fileOf = (dataDir: string, stack: string, service: string): string =>
  join(directoryOf(dataDir, stack), `${hash('sha256', service)}.json`);

/**
 * Also without host paths, since this record outdates those on other nodes. The jobs of Kubernetes and of frameworks
 * have ever new names, so they get none.
 */
export async function recordHostUses(
  dataDir: string,
  { id, meta, serviceAnnotations, spec }: Task,
): Promise<void> {
  const { name: service, labels } = serviceAnnotations;
  const stack = labels[STACK_LABEL];
  const format = formatOfTask({ serviceAnnotations, spec });
  const mayBeLaunch = format === 'stack' && spec.restart.condition === 'none';
  if (stack === undefined || !isComposeFormat(format) || mayBeLaunch || isOneOff(serviceAnnotations)) return;
  const paths = [...dataUses({ task: spec })].flatMap(([name, use]) =>
    name.startsWith('/') ? { name, use } : [],
  );
  const uses: HostUses = { service, createdAt: meta.createdAt, paths };
  const path = fileOf(dataDir, stack, service);
  try {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    // Tasks are created concurrently, so each has its own temporary file.
    await writeFile(`${path}.${id}`, JSON.stringify(uses));
    await rename(`${path}.${id}`, path);
  } catch {
    // A full disk must not keep the task from starting.
  }
}

async function recordsOf(dataDir: string, stack: string): Promise<HostUses[]> {
  const directory = directoryOf(dataDir, stack);
  const files = (await readdir(directory).catch(() => [])).filter((name) => name.endsWith('.json'));
  const records = await Promise.all(
    files.map((name) =>
      readFile(join(directory, name), 'utf8')
        .then((text) => JSON.parse(text) as HostUses)
        // A power loss may leave the file empty.
        .catch(() => []),
    ),
  );
  return records.flat();
}

/** The recorded uses of the paths that may still hold something. */
export async function hostUses(
  dataDir: string,
  stack: string,
  vacantAmong: (paths: readonly string[]) => Promise<readonly string[]>,
): Promise<HostUses[]> {
  const records = await recordsOf(dataDir, stack);
  const names = new Set(records.flatMap(({ paths }) => paths.map(({ name }) => name)));
  const vacant = new Set(await vacantAmong([...names]));
  return records.map((one) => ({ ...one, paths: one.paths.filter(({ name }) => !vacant.has(name)) }));
}

/** `down -v` leaves host paths, but its deletion of the logs tells that the user has given the data up. Never rejects. */
export async function forgetHostUses(dataDir: string, deletions: readonly LogDeletion[]): Promise<void> {
  for (const [stack, own] of Map.groupBy(deletions, (one) => one.stack))
    for (const { service, createdAt } of await recordsOf(dataDir, stack))
      if (isDeleted({ stack, serviceName: service, serviceId: '' }, createdAt, own))
        await rm(fileOf(dataDir, stack, service)).catch(() => {});
}
