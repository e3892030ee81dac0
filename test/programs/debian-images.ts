/** Images made from Debian's packages, which are downloaded and unpacked but never installed. */
import { globSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import {
  busyboxEntries,
  importImage,
  programEntries,
  rootEntries,
} from '../../examples/voting/lib/node-image.ts';
import type { TarEntry } from '../../examples/voting/lib/tar.ts';
import type { Engine } from '../e2e/lib/engine.ts';
import { execChecked } from '../e2e/lib/processes.ts';

export interface Recipe {
  /** With those of the libraries that a machine may lack. */
  readonly packages: readonly string[];
  /** The programs by their name in the image, each with its name in the packages' /usr/bin. */
  readonly programs: Readonly<Record<string, string>>;
  /** Further files, such as those of accounts. */
  readonly entries?: readonly TarEntry[];
  /** The images differ only in the variable IMAGE, which holds their name. */
  readonly images: readonly string[];
}

/** Makes the recipe's images, with busybox, on each engine. */
export async function makeDebianImages(engines: readonly Engine[], recipe: Recipe): Promise<void> {
  const cwd = mkdtempSync(join(tmpdir(), 'swarmd-packages-'));
  try {
    await execChecked(['apt-get', 'download', ...recipe.packages], { cwd, timeoutMs: 300_000 });
    for (const archive of globSync('*.deb', { cwd }))
      await execChecked(['dpkg-deb', '-x', archive, '.'], { cwd });
    const entries: TarEntry[] = [
      ...rootEntries(),
      ...busyboxEntries(),
      { kind: 'folder', path: 'usr/lib' },
      ...globSync('usr/lib/*/*.so.*', { cwd }).flatMap((path) =>
        programEntries(join(cwd, path), `usr/lib/${basename(path)}`),
      ),
      ...Object.entries(recipe.programs).flatMap(([name, packaged]) =>
        programEntries(join(cwd, 'usr/bin', packaged), `usr/bin/${name}`),
      ),
      ...(recipe.entries ?? []),
    ];
    // Engines reject an archive that names a path twice.
    const distinct = [...new Map(entries.map((entry) => [entry.path, entry])).values()];
    for (const image of recipe.images) {
      const settings = { command: ['sh'], environment: { PATH: '/bin:/usr/bin', IMAGE: image } };
      await Promise.all(engines.map(({ socketPath }) => importImage(socketPath, image, distinct, settings)));
    }
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}
