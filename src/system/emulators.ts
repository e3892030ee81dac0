/** Finds the emulators of other architectures that are registered with the kernel's binfmt_misc. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';

/** By an ELF header's class, byte order and machine, in hexadecimal. */
const ARCHITECTURES: ReadonlyMap<string, string> = new Map([
  ['0101 0300', 'i386'],
  ['0101 2800', 'arm'],
  ['0201 3e00', 'x86_64'],
  ['0201 b700', 'aarch64'],
  ['0201 f300', 'riscv64'],
  ['0201 1500', 'ppc64le'],
  ['0201 0201', 'loong64'],
  ['0201 0800', 'mips64le'],
  ['0202 0016', 's390x'],
]);

/** The architecture of the programs that an entry matches. Installers name their entries as they like. */
function architectureOf(entry: string): string | undefined {
  const [, layout, machine] = /^magic 7f454c46(\w{4})\w{24}(\w{4})/m.exec(entry) ?? [];
  return ARCHITECTURES.get(`${layout} ${machine}`);
}

/** Only an emulator with the flag F works in a container, whose file system does not have it. */
export async function emulatedArchitectures(directory = '/proc/sys/fs/binfmt_misc'): Promise<string[]> {
  const found = new Set<string>();
  for (const name of await readdir(directory).catch(() => [])) {
    const entry = await readFile(join(directory, name), 'utf8').catch(() => '');
    const architecture = architectureOf(entry) ?? /^qemu-(\w+)/.exec(name)?.[1];
    if (architecture === undefined) continue;
    if (entry.startsWith('enabled') && /^flags: \w*F/m.test(entry)) found.add(architecture);
  }
  return [...found].sort();
}
