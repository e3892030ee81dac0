/** Prints and prompts for the unlock key of autolocked managers. */
import { SwarmdError } from '../../base/errors.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { printLine } from '../output/format.ts';

/** Prints the unlock key with instructions; nothing if autolock is off. */
export async function printUnlockKey(cli: CliEnv, api: ApiConnection): Promise<void> {
  const { unlockKey } = await api.call('cluster.unlock-key', { rotate: false });
  if (unlockKey === null) return;
  printLine(cli, 'To unlock a manager after a restart, run `swarmd swarm unlock` and enter this key:\n');
  printLine(cli, `    ${unlockKey}\n`);
  printLine(cli, 'Keep it in a safe place: a manager cannot restart without it.');
}

/** Reads one line of standard input, without echo on a terminal. */
export async function readUnlockKey(cli: CliEnv): Promise<string> {
  const keyboard = cli.openKeyboard();
  if (keyboard.isTty) {
    cli.terminal.stderr.write('Please enter unlock key: ');
    keyboard.setRaw(true);
  }
  let text = '';
  try {
    for await (const bytes of keyboard.input) {
      text += Buffer.from(bytes).toString('utf8');
      if (text.includes('\u0003')) throw new SwarmdError('CANCELLED', 'interrupted');
      if (/[\r\n]/.test(text)) break;
    }
  } finally {
    keyboard.close();
    if (keyboard.isTty) cli.terminal.stderr.write('\n');
  }
  return (text.split(/[\r\n]/)[0] ?? '').trim();
}
