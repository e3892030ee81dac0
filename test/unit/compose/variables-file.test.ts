import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseVariables } from '../../../src/compose/variables-file.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text);
const known = (name: string): string | undefined => (name === 'HOME' ? '/root' : undefined);

describe('files of variables', () => {
  it('are read as compose reads them: quotes, comments, variables', () => {
    const read = parseVariables(
      bytes(`# of the shop
export NAME="The shop" # a comment
PASS='a$b # c'
URL=http://x/#top # the page
EMPTY=
PLACE="\${HOME}/$NAME\\n\\$5"
TAG=\${NONE:-latest}`),
      known,
    );
    assert.deepEqual(read.ok ? Object.fromEntries(read.value) : read.reason, {
      NAME: 'The shop',
      PASS: 'a$b # c',
      URL: 'http://x/#top',
      EMPTY: '',
      PLACE: '/root/The shop\n$5',
      TAG: 'latest',
    });
  });

  it('are refused by line, without showing a password', () => {
    for (const [text, reason] of [
      ['A=1\nhunter2', /^line 2 is not NAME=value$/],
      ['PASS="hunter2', /^line 1: unterminated quote/],
      ['PASS=hunter2$', /^line 1: invalid variable reference after "\$"; put the value in single quotes$/],
    ] as const) {
      const read = parseVariables(bytes(text), known);
      assert.match(read.ok ? '' : read.reason, reason);
    }
  });
});
