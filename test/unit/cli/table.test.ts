import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { formatTable } from '../../../src/cli/output/format.ts';
import { fitTable } from '../../../src/cli/output/table.ts';
import { textWidth, wrapText } from '../../../src/cli/output/text-width.ts';
import { plainReason } from '../../../src/compat/status/decode.ts';
import { TestCli } from '../../support/cli.ts';

const REASON =
  'waiting for node server2; to use a backup and lose newer writes, run "swarmd volume restore shop_data"';
const HEADERS = ['NAME', 'STATUS', 'PORTS'];
const ROWS = ['db-1', 'db-2'].map((name) => [name, `Waiting: ${REASON}`, '']);

it('measures wide characters, combining marks and colors', () => {
  const texts = ['数据', 'ｶ', 'e\u0301', '👩‍👩‍👧', '\u001B[31mred\u001B[39m', '…'];
  assert.deepEqual(texts.map(textWidth), [4, 1, 1, 2, 3, 1]);
  assert.deepEqual(fitTable(['A', 'B'], [['数据', 'x']], 80), ['A      B', '数据   x']);
});

it('prints a long reason once, below the table', () => {
  assert.deepEqual(fitTable(HEADERS, ROWS, 60), [
    'NAME   STATUS',
    'db-1   Waiting [1]',
    'db-2   Waiting [1]',
    '',
    '[1] waiting for node server2;',
    '    to use a backup and lose newer writes, run',
    '    "swarmd volume restore shop_data"',
  ]);
});

it('breaks no command and no name, however narrow the terminal is', () => {
  assert.ok(fitTable(HEADERS, ROWS, 20).includes('"swarmd volume restore shop_data"'));
  assert.deepEqual(wrapText('To check: swarmd node ls', 10), ['To check:', 'swarmd node ls']);
  const name = 'n'.repeat(30);
  assert.deepEqual(fitTable(['NAME', 'NODE'], [[name, 'a']], 20), ['NAME', name, 'NODE  a']);
});

it('names the columns that it hides', () => {
  assert.deepEqual(fitTable(['ID', 'NAME', 'IMAGE'], [['1', 'web', 'i'.repeat(40)]], 40, ['IMAGE', 'ID']), [
    'ID   NAME',
    '1    web',
    '(--format table also shows IMAGE)',
  ]);
});

it('fits any table, and keeps every word', async () => {
  const word = fc.string({ unit: fc.constantFrom('a', 'b', '数', ','), minLength: 1, maxLength: 10 });
  const cell = fc.array(word, { maxLength: 4 }).map((words) => words.join(' '));
  const rows = fc.array(fc.tuple(cell, cell, cell, cell), { maxLength: 3 });
  await fc.assert(
    fc.property(rows, fc.integer({ min: 20, max: 120 }), (cells, width) => {
      const lines = fitTable(['NAME', 'LAST COPY', 'ERROR', 'PORTS'], cells, width);
      for (const line of lines) assert.ok(textWidth(line) <= width, line);
      const printed = new Set(lines.join(' ').split(' '));
      for (const one of cells.flat().join(' ').match(/\S+/g) ?? []) assert.ok(printed.has(one), one);
    }),
    { numRuns: 40 },
  );
});

it('keeps each row on one line for pipes, --format and --no-trunc', () => {
  const cli = new TestCli();
  const piped = formatTable(cli.cliEnv(), HEADERS, ROWS);
  assert.equal(piped.split('\n')[1], `db-1   Waiting: ${REASON}`);
  cli.isTty = true;
  assert.match(formatTable(cli.cliEnv(), HEADERS, ROWS), /Waiting \[1\]/);
  for (const options of [{ format: 'table' }, { trunc: false }])
    assert.equal(formatTable(cli.cliEnv(), HEADERS, ROWS, options), piped);
});

it('omits the counts of nodes only where a remedy explains the wait', () => {
  const counts = 'no data of volume shop_data on 2 nodes; 1 node not available for new tasks';
  assert.equal(plainReason(`no suitable node (${REASON}; ${counts})`), REASON);
  assert.equal(plainReason(`no suitable node (${counts})`), `no suitable node (${counts})`);
});
