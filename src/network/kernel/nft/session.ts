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

/**
 * `nft -i` has no status, so whatever it says counts as a rejection. That may have been a mere warning, so this
 * many changes then get a process, and with it an exit code.
 */
const CHANGES_AFTER_COMPLAINT = 16;

/** Opens a session; the caller must close it. */
export function nftSession(commands: CommandRunner, nft = new LineSession(['nft', '-i'])): NftSession {
  let doubtful = 0;
  return {
    async apply(script, signal) {
      if (script === '') return;
      if (script.length > LINE_BYTES_MAX || doubtful > 0) {
        doubtful = Math.max(0, doubtful - 1);
        const { exitCode, stderr } = await commands(['nft', '-f', '-'], { signal, input: script });
        if (exitCode !== 0) throw rejection(stderr);
        return;
      }
      const stderr = await nft.send(script.trimEnd().replaceAll('\n', '; '), signal);
      // The last line is about the session's sentinel, and the first may underline the one before.
      const said = stderr.split('\n').slice(0, -1).join('\n');
      if (!/\w/.test(said)) return;
      doubtful = CHANGES_AFTER_COMPLAINT;
      throw rejection(said.trim());
    },
    async close() {
      await nft.close();
    },
  };
}

function rejection(errors: string): SwarmdError {
  return new SwarmdError('RUNTIME', `nft rejected a change: ${errors.slice(0, 2_000)}`);
}
