/** Connects the local terminal to a remote command or task: forwards input and prints output. */
import type { TaskChannel, TerminalSize } from '../model/task-io.ts';
import type { CliEnv, KeyboardInput } from './context.ts';
import { DetachKeyScanner } from './flags/detach-keys.ts';
import { printError } from './output/format.ts';

export interface TerminalSessionOptions {
  /** Forward standard input. */
  readonly stdin: boolean;
  /** The remote side has a terminal, so keys are forwarded in raw mode. */
  readonly tty: boolean;
  /** Null: the session cannot be left running. */
  readonly detachKeys: Uint8Array | null;
}

/**
 * Runs until the remote side exits and returns its exit code, or 0 after detaching. `open` receives the terminal's size
 * if the remote side gets a terminal.
 */
export async function runTerminalSession(
  cli: CliEnv,
  open: (size: TerminalSize | null) => TaskChannel,
  options: TerminalSessionOptions,
): Promise<number> {
  const keyboard = options.stdin || options.tty ? cli.openKeyboard() : null;
  const state = { detached: false };
  try {
    const channel = open(options.tty && keyboard !== null ? sizeOf(keyboard) : null);
    if (keyboard !== null) {
      if (options.tty) followSize(keyboard, channel);
      if (options.tty && options.stdin) keyboard.setRaw(true);
    }
    if (keyboard !== null && options.stdin) void send(keyboard, channel, options, state);
    else channel.end();
    return await print(cli, channel);
  } catch (error) {
    if (!state.detached) throw error;
    printError(cli, 'detached; the process keeps running');
    return 0;
  } finally {
    keyboard?.close();
  }
}

/** Headless terminals (`script`, some CI runners) report zero rows and columns. */
function sizeOf(keyboard: KeyboardInput): TerminalSize | null {
  const size = keyboard.size();
  return size === null || size.columns < 1 || size.rows < 1 ? null : size;
}

function followSize(keyboard: KeyboardInput, channel: TaskChannel): void {
  keyboard.onResize(() => {
    const size = sizeOf(keyboard);
    // Channel errors surface where its output is read.
    if (size !== null) channel.write({ kind: 'resize', size }).catch(() => {});
  });
}

async function send(
  keyboard: KeyboardInput,
  channel: TaskChannel,
  { tty, detachKeys }: TerminalSessionOptions,
  state: { detached: boolean },
): Promise<void> {
  const keys = detachKeys && new DetachKeyScanner(detachKeys);
  try {
    for await (const typed of keyboard.input) {
      const { bytes, detached } =
        tty && keyboard.isTty && keys !== null ? keys.take(typed) : { bytes: typed, detached: false };
      if (bytes.length > 0) await channel.write({ kind: 'data', bytes });
      if (!detached) continue;
      state.detached = true;
      await channel.write({ kind: 'detach' });
      channel.destroy();
      return;
    }
    channel.end();
  } catch {
    // The remote side has ended; its output reports how.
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
