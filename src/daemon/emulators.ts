/** Finds the emulators of other architectures that are registered with the kernel's binfmt_misc. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Only an emulator with the flag F works in a container, whose file system does not have it. */
export async function emulatedArchitectures(directory = '/proc/sys/fs/binfmt_misc'): Promise<string[]> {
  const found = new Set<string>();
  for (const name of await readdir(directory).catch(() => [])) {
    const architecture = name === 'rosetta' ? 'x86_64' : /^qemu-(\w+)/.exec(name)?.[1];
    if (architecture === undefined) continue;
    const entry = await readFile(join(directory, name), 'utf8').catch(() => '');
    if (entry.startsWith('enabled') && /^flags: \w*F/m.test(entry)) found.add(architecture);
  }
  return [...found].sort();
}
