/** The commands that the dashboard shows. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { it } from 'node:test';
import { commandLine } from '../../../src/dashboard/browser/ui/command-line.ts';

it('leaves plain words as they are', () => {
  assert.equal(commandLine(['service', 'scale', 'shop_web=3']), 'swarmd service scale shop_web=3');
});

it('gives a shell every word unchanged, on one line without control characters', () => {
  const words = [
    '',
    'a b',
    "it's",
    '$(echo x)',
    '`echo x`',
    '*',
    '~',
    '=x',
    '#',
    'a\nb',
    "\u001b[0m\\'",
    'a\u202eb',
    'é\u0085',
  ];
  const line = commandLine(words);
  assert.doesNotMatch(line, /[\p{Cc}\p{Bidi_Control}]/u);
  const printed = execFileSync('bash', ['-c', `swarmd() { printf '%s\\0' "$@"; }; ${line}`], {
    encoding: 'utf8',
  });
  assert.deepEqual(printed.split('\0').slice(0, -1), words);
});
