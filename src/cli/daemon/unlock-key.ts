/** The key of locked managers, shown and asked for. */
import { SwarmdError } from '../../base/errors.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { printLine } from '../output/format.ts';

/** Shows what `swarm unlock` will ask for. */
export async function printUnlockKey(cli: CliEnv, api: ApiConnection): Promise<void> {
  const { unlockKey } = await api.call('cluster.unlock-key', { rotate: false }, { signal: cli.interrupt });
  if (unlockKey === null) return;
  printLine(cli, 'To unlock a manager after it starts again, run `swarmd swarm unlock` and give this key:\n');
  printLine(cli, `    ${unlockKey}\n`);
  printLine(cli, 'Keep it in a safe place: without it a manager that was stopped cannot be started again.');
}

/** One line of standard input; what is typed at a terminal is not shown. */
export async function readUnlockKey(cli: CliEnv): Promise<string> {
  const typing = cli.openTyping();
  if (typing.isTty) {
    cli.terminal.stderr.write('Please enter unlock key: ');
    typing.setRaw(true);
  }
  let text = '';
  try {
    for await (const bytes of typing.input) {
      text += Buffer.from(bytes).toString('utf8');
      if (text.includes('\u0003')) throw new SwarmdError('CANCELLED', 'interrupted');
      if (/[\r\n]/.test(text)) break;
    }
  } finally {
    typing.close();
    if (typing.isTty) cli.terminal.stderr.write('\n');
  }
  return (text.split(/[\r\n]/)[0] ?? '').trim();
}
