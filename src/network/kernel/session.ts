/**
 * What changes the kernel's network at little cost: one long-lived `nft`, and settings, routes and forwarding entries without
 * a process.
 *
 * Invariants: each text for nft is one transaction; a refused one is told with what nft said. `ip` and `bridge` are not
 * kept running: they remember devices by number, and a device that is made anew has another.
 */
import { writeFile } from 'node:fs/promises';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import type { CommandResult, CommandRunner } from './commands.ts';
import { LineSession } from './line-session.ts';
import { carryOutBatch } from './netlink/executor.ts';
import { type Loaded, loadMuch } from './netlink/tables.ts';
import type { NftTable } from '../plan/nft.ts';

/** Applies texts of nft's language. */
export interface NftSession {
  /** Does the bulk of a change in a faster way, where there is one; see `netlink/tables.ts`. */
  loadMuch?(wanted: NftTable, current: NftTable | null): Promise<Loaded>;
  /** One transaction. Rejects with RUNTIME when nft refuses it. */
  apply(script: string, signal: AbortSignal): Promise<void>;
  close(): Promise<void>;
}

/** Longer texts go to a process of their own: the interactive one reads a line slowly. */
const LINE_BYTES_MAX = 4_096;

/** The session of this machine; `commands` runs everything else. Close it. */
export function kernelSession(commands: CommandRunner): NftSession & { readonly commands: CommandRunner } {
  const nft = new LineSession(['nft', '-i']);
  return {
    loadMuch,
    async apply(script, signal) {
      if (script === '') return;
      if (script.length > LINE_BYTES_MAX) {
        const { exitCode, stderr } = await commands(['nft', '-f', '-'], { signal, input: script });
        if (exitCode !== 0) throw refused(stderr);
        return;
      }
      const heard = await nft.tell(script.trimEnd().replaceAll('\n', '; '), signal);
      // The last complaint is about the word that ends the text.
      const said = heard.slice(0, Math.max(0, heard.lastIndexOf('Error: ')));
      if (said.includes('Error: ')) throw refused(said.trim());
    },
    async commands(argv, options) {
      const line = argv.join(' ');
      const setting = /^sysctl -qw (\S+)$/.exec(line)?.[1];
      if (setting !== undefined) return await writeSetting(setting);
      const batch = /^(?:ip (-4|-6)|(bridge)) -force -batch -$/.exec(line);
      const family = (batch?.[1] ?? batch?.[2]) as '-4' | '-6' | 'bridge' | undefined;
      const done = family === undefined ? null : await carryOutBatch(family, options.input ?? '');
      return done ?? (await commands(argv, options));
    },
    async close() {
      await nft.close();
    },
  };
}

/** `net.ipv4.ip_forward=1`, as sysctl takes it. */
async function writeSetting(setting: string): Promise<CommandResult> {
  const [key = '', value = ''] = setting.split('=');
  try {
    await writeFile(`/proc/sys/${key.replaceAll('.', '/')}`, value);
    return { exitCode: 0, stdout: '', stderr: '' };
  } catch (error) {
    return { exitCode: 255, stdout: '', stderr: `${key} cannot be set: ${errorMessage(error)}` };
  }
}

function refused(said: string): SwarmdError {
  return new SwarmdError('RUNTIME', `nft refused a change: ${said.slice(0, 2_000)}`);
}
