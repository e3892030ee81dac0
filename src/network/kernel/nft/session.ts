/** Applies `nft` scripts, each as one transaction, through a long-lived `nft -i` process. */
import { SwarmdError } from '../../../base/errors.ts';
import type { CommandRunner } from '../commands.ts';
import { LineSession } from './line-session.ts';

/** Applies texts of nft's language. */
export interface NftSession {
  /** One transaction. Rejects with RUNTIME when nft refuses it. */
  apply(script: string, signal: AbortSignal): Promise<void>;
  close(): Promise<void>;
}

/** Longer texts go to a process of their own: the interactive one reads a line slowly. */
const LINE_BYTES_MAX = 4_096;

/** Opens a session; the caller must close it. */
export function nftSession(commands: CommandRunner): NftSession {
  const nft = new LineSession(['nft', '-i']);
  return {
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
    async close() {
      await nft.close();
    },
  };
}

function refused(said: string): SwarmdError {
  return new SwarmdError('RUNTIME', `nft refused a change: ${said.slice(0, 2_000)}`);
}
