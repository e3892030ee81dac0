/** An image with the layout of the official `spark`, made from conda-forge's pyspark and OpenJDK and this machine's Python. */
import { globSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import {
  busyboxEntries,
  importImage,
  librariesOf,
  programEntries,
  rootEntries,
} from '../../../examples/voting/lib/node-image.ts';
import type { TarEntry } from '../../../examples/voting/lib/tar.ts';
import type { Engine } from '../../e2e/lib/engine.ts';
import { condaPrefix } from '../downloads.ts';

export const SPARK_IMAGE = 'conda/spark:4';

/** Ten JVMs share one machine. */
const SMALL_JVM = '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData';

function copies(from: string, pattern: string, to: string): (TarEntry & { readonly kind: 'file' })[] {
  return globSync(pattern, { cwd: from })
    .filter((path) => statSync(join(from, path), { throwIfNoEntry: false })?.isFile())
    .map((path) => ({ kind: 'file', path: join(to, path), from: join(from, path), mode: 0o755 }));
}

function javaEntries(prefix: string): TarEntry[] {
  const home = join(prefix, 'lib/jvm');
  const files = copies(home, '{bin/java,conf/**,lib/**}', 'opt/java/openjdk');
  const libraries = ['bin/java', 'lib/server/libjvm.so', 'lib/libzip.so'].flatMap((path) =>
    librariesOf(join(home, path)),
  );
  return [
    ...files.filter(({ path }) => !/(?:src\.zip|ct\.sym|_nocoops\.jsa)$/.test(path)),
    ...libraries
      .filter((from) => !realpathSync(from).startsWith(home))
      .map((from): TarEntry => ({ kind: 'file', path: `usr/lib/${basename(from)}`, from, mode: 0o755 })),
  ];
}

function pythonEntries(): TarEntry[] {
  const python = realpathSync('/usr/bin/python3');
  const library = `usr/lib/${basename(python)}`;
  const modules = copies(`/${library}`, '**/*.{py,pyc,so}', library).filter(
    ({ path }) => !/\/(?:test|config-[^/]*|lib2to3|distutils)\//.test(path),
  );
  return [
    ...programEntries(python, 'usr/bin/python3'),
    ...modules.flatMap((file) => (file.path.endsWith('.so') ? programEntries(file.from, file.path) : file)),
  ];
}

/** @param downloads keeps the packages between runs. */
export async function makeSparkImage(engines: readonly Engine[], downloads: string): Promise<void> {
  const spark = await condaPrefix(join(downloads, 'spark'), '--no-deps', 'pyspark=4.1.2');
  const java = await condaPrefix(join(downloads, 'java'), 'openjdk=17');
  const home = join(spark, dirname(globSync('**/pyspark/jars', { cwd: spark })[0] ?? ''));
  const entries: TarEntry[] = [
    ...rootEntries(),
    ...busyboxEntries(),
    {
      kind: 'text',
      path: 'etc/passwd',
      text: 'root:x:0:0::/root:/bin/sh\nspark:x:185:185::/nonexistent:/bin/sh\n',
    },
    { kind: 'link', path: 'usr/bin/env', target: '/bin/busybox' },
    { kind: 'folder', path: 'opt/spark/work-dir', mode: 0o777 },
    { kind: 'text', path: 'opt/spark/RELEASE', text: '' },
    ...programEntries('/bin/bash', 'bin/bash'),
    ...copies(home, '{bin/*,jars/*,python/lib/*}', 'opt/spark'),
    ...javaEntries(java),
    ...pythonEntries(),
  ];
  // Engines reject an archive that names a path twice.
  const distinct = [...new Map(entries.map((entry) => [entry.path, entry])).values()];
  const settings = {
    command: ['sh'],
    workingFolder: '/opt/spark/work-dir',
    environment: {
      PATH: '/opt/java/openjdk/bin:/usr/bin:/bin',
      JAVA_HOME: '/opt/java/openjdk',
      SPARK_HOME: '/opt/spark',
      JAVA_TOOL_OPTIONS: SMALL_JVM,
    },
  };
  await Promise.all(
    engines.map(({ socketPath }) => importImage(socketPath, SPARK_IMAGE, distinct, settings)),
  );
}
