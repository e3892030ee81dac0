/** Applies `nft` scripts, each as one transaction, through a long-lived `nft -i` process. */
import { SwarmdError } from '../../../base/errors.ts';
import type { CommandRunner } from '../commands.ts';
import { LineSession } from './line-session.ts';

export interface NftSession {
  /** Applies the script as one transaction. Rejects with RUNTIME if nft rejects it. */
  apply(script: string, signal: AbortSignal): Promise<void>;
  close(): Promise<void>;
}

/** Longer scripts get their own `nft -f` process, because `nft -i` reads long lines slowly. */
const LINE_BYTES_MAX = 4_096;

/** Opens a session; the caller must close it. */
export function nftSession(commands: CommandRunner): NftSession {
  const nft = new LineSession(['nft', '-i']);
  return {
    async apply(script, signal) {
      if (script === '') return;
      if (script.length > LINE_BYTES_MAX) {
        const { exitCode, stderr } = await commands(['nft', '-f', '-'], { signal, input: script });
        if (exitCode !== 0) throw rejection(stderr);
        return;
      }
      const stderr = await nft.send(script.trimEnd().replaceAll('\n', '; '), signal);
      // The last error is about the session's sentinel.
      const errors = stderr.slice(0, Math.max(0, stderr.lastIndexOf('Error: ')));
      if (errors.includes('Error: ')) throw rejection(errors.trim());
    },
    async close() {
      await nft.close();
    },
  };
}

function rejection(errors: string): SwarmdError {
  return new SwarmdError('RUNTIME', `nft rejected a change: ${errors.slice(0, 2_000)}`);
}
