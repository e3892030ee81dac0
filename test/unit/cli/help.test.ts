import assert from 'node:assert/strict';
import { it } from 'node:test';
import { commandTree } from '../../../tools/docs/commands.ts';
import { TestCli } from '../../support/cli.ts';

async function output(...args: string[]): Promise<string> {
  const { exitCode, stdout } = await new TestCli().run(...args);
  assert.equal(exitCode, 0);
  return stdout;
}

const terms = (text: string): string[] => text.match(/(?<=^ {2})[a-z-]+/gm) ?? [];

it('the overview fits a screen, and lists subcommands from the tree', async () => {
  const text = await output('--help');
  assert.ok(text.split('\n').length <= 45, text);
  assert.match(text, /manage services: create, .*promote/);
});

it('"help all" describes each command once', async () => {
  const program = commandTree();
  const visible = program
    .createHelp()
    .visibleCommands(program)
    .map((one) => one.name());
  assert.deepEqual([...terms(await output('help', 'all')), 'help'].sort(), visible.sort());
});

it('each daily command shows examples before its flags', async () => {
  const daily = terms((await output('--help')).split('\n\n')[1]);
  assert.equal(daily[0], 'up');
  for (const name of [...daily, 'service create', 'service update', 'stack deploy']) {
    const blocks = (await output(...name.split(' '), '--help')).split('\n\n');
    assert.ok(blocks[2].startsWith(`Examples:\n  swarmd ${name}`), name);
  }
});
