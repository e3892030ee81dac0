/** Joins this terminal with a command or a task: keys one way, output the other. */
import type { TaskChannel, TerminalSize } from '../model/task-io.ts';
import type { CliEnv, KeyboardInput } from './context.ts';
import { DetachKeyScanner } from './flags/detach-keys.ts';
import { printError } from './output/format.ts';

export interface TerminalSessionOptions {
  /** Send what is typed or piped in. */
  readonly stdin: boolean;
  /** The other side has a terminal, too: keys go there as they are. */
  readonly tty: boolean;
  readonly detachKeys: Uint8Array;
}

/**
 * Talks until the other side has ended; answers with its exit code, 0 when it was left. `open` is told the size of the
 * terminal where the other side is to have one.
 */
export async function runTerminalSession(
  cli: CliEnv,
  open: (size: TerminalSize | null) => TaskChannel,
  options: TerminalSessionOptions,
): Promise<number> {
  const typing = options.stdin || options.tty ? cli.openTyping() : null;
  const state = { detached: false };
  try {
    const channel = open(options.tty && typing !== null ? sizeOf(typing) : null);
    if (typing !== null) {
      if (options.tty) followSize(typing, channel);
      if (options.tty && options.stdin) typing.setRaw(true);
    }
    if (typing !== null && options.stdin) void send(typing, channel, options, state);
    else channel.end();
    return await print(cli, channel);
  } catch (error) {
    if (!state.detached) throw error;
    printError(cli, 'detached; it goes on running');
    return 0;
  } finally {
    typing?.close();
  }
}

/** Terminals that nobody looks at (`script`, some CI runners) say that they have no rows and columns. */
function sizeOf(typing: KeyboardInput): TerminalSize | null {
  const size = typing.size();
  return size === null || size.columns < 1 || size.rows < 1 ? null : size;
}

function followSize(typing: KeyboardInput, channel: TaskChannel): void {
  typing.onResize(() => {
    const size = sizeOf(typing);
    // The end of the channel is told where its output is read.
    if (size !== null) channel.write({ kind: 'resize', size }).catch(() => {});
  });
}

async function send(
  typing: KeyboardInput,
  channel: TaskChannel,
  { tty, detachKeys }: TerminalSessionOptions,
  state: { detached: boolean },
): Promise<void> {
  const keys = new DetachKeyScanner(detachKeys);
  try {
    for await (const typed of typing.input) {
      const { bytes, detached } = tty && typing.isTty ? keys.take(typed) : { bytes: typed, detached: false };
      if (bytes.length > 0) await channel.write({ kind: 'data', bytes });
      if (!detached) continue;
      state.detached = true;
      await channel.write({ kind: 'detach' });
      channel.destroy();
      return;
    }
    channel.end();
  } catch {
    // The other side has ended: its output says how.
  }
}

async function print({ terminal }: CliEnv, channel: TaskChannel): Promise<number> {
  let code = 0;
  for await (const frame of channel) {
    if (frame.kind === 'exit') code = frame.code;
    else if (frame.kind === 'data') terminal[frame.stream ?? 'stdout'].write(frame.bytes);
  }
  return code;
}
