/** A run that loads only the command that it names sees that command as the whole tree has it. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Command } from 'commander';
import { loadProgram } from '../../../src/cli/program.ts';
import { TestCli } from '../../support/cli.ts';

const cli = new TestCli().cliEnv();
const treeFor = async (...args: readonly string[]): Promise<Command> =>
  (await loadProgram(args))({ cli, exitCode: 0 });
const namesOf = (command: Command): string[] => [command.name(), ...command.aliases()];
const listOf = (parent: Command): string[] => parent.commands.map((one) => one.name());
const whole = await treeFor();

function find(parent: Command, [word, ...rest]: readonly string[]): Command {
  if (word === undefined) return parent;
  const found = parent.commands.find((one) => namesOf(one).includes(word));
  assert.ok(found, word);
  return find(found, rest);
}

function pathsBelow(parent: Command): string[][] {
  return parent.commands.flatMap((one) =>
    namesOf(one).flatMap((name) => [[name], ...pathsBelow(one).map((path) => [name, ...path])]),
  );
}

it('every command has the same help, global flags and hooks by each of its names', async () => {
  const globalsOf = (program: Command): unknown => [
    program.options.map(({ flags }) => flags),
    Object.entries(Reflect.get(program, '_lifeCycleHooks') as object).map(String),
  ];
  for (const path of pathsBelow(whole)) {
    const program = await treeFor(...path);
    assert.equal(find(program, path).helpInformation(), find(whole, path).helpInformation());
    assert.deepEqual(globalsOf(program), globalsOf(whole));
  }
});

it('only the commands that read the whole tree load it', async () => {
  const loadAll: string[] = [];
  for (const path of pathsBelow(whole).filter(
    (one) => one.length === 1 || /^(service|stack|compose)$/.test(one[0] ?? ''),
  )) {
    const parent = path.slice(0, -1);
    if (find(await treeFor(...path), parent).commands.length === find(whole, parent).commands.length)
      loadAll.push(path.join(' '));
  }
  assert.deepEqual(loadAll, ['install', '__complete']);
});

it("a global flag's value is not taken for the command", async () => {
  for (const flags of [
    ['-H', 'node'],
    ['--context=node'],
    ['--config', 'node'],
    ['--data-dir', 'node', '--host', '--context'],
  ]) {
    const program = await treeFor(...flags, 'service', 'ls', 'ps');
    assert.deepEqual([listOf(program), listOf(find(program, ['service']))], [['service'], ['ls']]);
  }
});

it('the flags before a verb of compose do not hide it', async () => {
  const verbsFor = async (...args: string[]): Promise<string[]> =>
    listOf(find(await treeFor('compose', ...args), ['compose']));
  assert.deepEqual(await verbsFor('-p', 'down', '--file=ps', 'up', 'logs'), ['up']);
  assert.ok((await verbsFor('--compatibility', 'up', 'logs')).includes('up'));
});

it('help, a typo and an unknown flag get every command', async () => {
  for (const args of [
    ['help', 'node'],
    ['--help', 'node'],
    ['nod'],
    ['--hots', 'node'],
    ['-H'],
    ['--', 'node'],
  ])
    assert.deepEqual(listOf(await treeFor(...args)), listOf(whole));
  for (const word of ['help', '--help', 'lss'])
    assert.deepEqual(
      listOf(find(await treeFor('service', word), ['service'])),
      listOf(find(whole, ['service'])),
    );
});
