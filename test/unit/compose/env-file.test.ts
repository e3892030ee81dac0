/** The reader of `NAME=value` files. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseEnvFile, type EnvFormat } from '../../../src/stacks/compose/env-file.ts';
import { savedForms } from '../../support/fixtures/saved-forms.ts';

const known = (name: string): string | undefined => (name === 'HOME' ? '/root' : undefined);

function read(content: string | Uint8Array, format: EnvFormat = 'compose'): unknown {
  const result = parseEnvFile(Buffer.from(content), format, known);
  if (!result.ok) return result.reason;
  const { assignments, notes } = result.value;
  return { ...Object.fromEntries(assignments.map(({ name, value }) => [name, value])), notes };
}

const TEXT = `# of the shop
export NAME="The shop" # a comment
PASS='a$b # c'
URL = http://x/#top # the page
EMPTY=
HOME
PLACE="\${HOME}/$NAME\\n\\$5"
TAG=\${NONE:-latest}
PEM="line1
line2"
`;

describe('a file of variables', () => {
  for (const [form, content] of savedForms(TEXT))
    it(`has quotes, comments and variables, saved with ${form}`, () => {
      assert.deepEqual(read(content), {
        NAME: 'The shop',
        PASS: 'a$b # c',
        URL: 'http://x/#top',
        EMPTY: '',
        HOME: '/root',
        PLACE: '/root/The shop\n$5',
        TAG: 'latest',
        PEM: 'line1\nline2',
        notes: [],
      });
    });

  it('is literal in the raw format', () => {
    assert.deepEqual(read('A="x" # y \rHOME\r', 'raw'), { A: '"x" # y ', HOME: '/root', notes: [] });
  });

  it('is refused by line, without showing a password', () => {
    assert.equal(read('A="1\n2"\nhunter 2'), 'line 3 is not NAME=value');
    assert.match(String(read(`A=a\n${'A=$A$A\n'.repeat(40)}`)), /^line 21: variables expand to more than/);
    assert.equal(read('PASS="hunter2'), 'line 1: unterminated quote');
    assert.equal(read('hunter 2=x', 'raw'), 'line 1: the variable name contains whitespace');
    assert.match(String(read('PASS=hunter${2')), /^line 1: malformed variable after "\$"; [^2]*$/);
    assert.equal(read(Buffer.from('A=é', 'latin1')), 'the file is not UTF-8 or UTF-16 text');
  });

  it('has a note where a part of a value is lost', () => {
    assert.deepEqual(read('PASS=hunter$two\nB="a"b\n'), {
      PASS: 'hunter',
      B: 'a',
      notes: [
        'line 1: PASS uses a variable that is not set; for a plain "$", put the value in single quotes',
        'line 2: the text after the quote is ignored',
      ],
    });
  });

  it('that only 0.1.0 could read is still read, unless it requires a variable', () => {
    assert.deepEqual(read('A="x"\nB="y', 'compose-or-raw'), {
      A: '"x"',
      B: '"y',
      notes: ['line 2: unterminated quote; the whole file is read literally, including any quotes'],
    });
    assert.equal(
      read('A=${B:?set it}', 'compose-or-raw'),
      'line 1: required variable B is missing a value: set it',
    );
  });
});
