/** The text files of an installation, shared by `swarmd install` and the Debian package. */
import { hash } from 'node:crypto';
import { readProgramFile } from '../../system/program.ts';
import { INSTALLED_BINARY, type Layout } from './paths.ts';

/** A file to install, readable by everyone. */
export interface TextFile {
  readonly path: string;
  readonly text: string;
}

/** {@link unitDigest} of the unit that version 0.1.0 had users copy to /etc/systemd/system. */
const UNIT_DIGEST_0_1_0 = 'eaead0b1000520b1d535e7b23249023c5e956c67ed4da3b99851d502cb71dc91';

export function unitFile(layout: Layout): TextFile {
  const text = readProgramFile('examples/swarmd.service').replaceAll(INSTALLED_BINARY, layout.binary);
  return { path: layout.unit, text };
}

export function completionFiles(layout: Layout): TextFile[] {
  return (['bash', 'zsh', 'fish'] as const).map((shell) => ({
    path: layout[shell],
    text: readProgramFile(`completions/swarmd.${shell}`),
  }));
}

/** A configuration file in which every option is commented out. */
export function configTemplate(): string {
  return readProgramFile('packaging/swarmd.yml');
}

/** Whether `text` has the settings of a unit that swarmd shipped, so that replacing it loses nothing. */
export function isShippedUnit(text: string): boolean {
  const current = unitDigest(readProgramFile('examples/swarmd.service'));
  return [current, UNIT_DIGEST_0_1_0].includes(unitDigest(text));
}

/** Ignores comments, blank lines, line endings and a byte order mark. */
function unitDigest(text: string): string {
  const lines = text.split('\n').map((line) => line.trim());
  return hash('sha256', lines.filter((line) => /^[^#;]/.test(line)).join('\n'));
}
