import assert from 'node:assert/strict';
import { it } from 'node:test';
import { allCommands } from '../../../tools/docs/commands.ts';
import { readData } from '../../support/shared-data.ts';

const table = readData('cli-flags.tsv');

it('knows every flag of docker’s commands', { skip: table === null }, () => {
  const commands = allCommands();
  const rows = (table ?? '')
    .split('\n')
    .slice(1)
    .map((line) => line.split('\t') as [command: string, flags?: string])
    .filter(([, flags]) => flags?.startsWith('-'));
  const missing = rows.flatMap(([name, flags = '']) => {
    const options = commands.get(name)?.options ?? [];
    return flags
      .split(', ')
      .filter((flag) => !options.some((option) => option.long === flag || option.short === flag))
      .map((flag) => `${name} ${flag}`);
  });
  assert.ok(rows.length > 300, `only ${rows.length} flags were compared`);
  assert.deepEqual(missing, []);
});
