import assert from 'node:assert/strict';
import test from 'node:test';
import { createContext, runInContext } from 'node:vm';
import * as fc from 'fast-check';
import { compilePattern } from '../../../src/model/placement/pattern.ts';

function matches(pattern: string, text: string): boolean {
  const compiled = compilePattern(pattern);
  assert.ok(compiled.ok, compiled.ok ? '' : `${pattern}: ${compiled.reason}`);
  return compiled.value(text);
}

const context = createContext({});

/** JavaScript's verdict. A case on which it backtracks for a second is replaced by another. */
function nativeMatch(source: string, subject: string): unknown {
  Object.assign(context, { pattern: new RegExp(source, 'is'), subject });
  try {
    return runInContext('pattern.test(subject)', context, { timeout: 1_000 });
  } catch (error) {
    fc.pre((error as { code?: string }).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT');
    throw error;
  }
}

test('patterns match as JavaScript does, without regard to case', async () => {
  const atom = fc.constantFrom(
    'a',
    'b',
    '.',
    '[ab]',
    '[^a]',
    '[a-c]',
    '\\d',
    '\\w',
    '\\S',
    '\\.',
    '^',
    '$',
    '-',
  );
  const pattern = fc.letrec<{ choice: string; part: string }>((tie) => ({
    choice: fc
      .array(tie('part'), { minLength: 1, maxLength: 4 })
      .chain((parts) => fc.constantFrom(parts.join(''), parts.join('|'))),
    part: fc.oneof(
      { maxDepth: 3 },
      atom,
      fc
        .tuple(tie('choice'), fc.constantFrom('', '*', '+', '?', '{2}', '{0,2}', '{1,}'))
        .map(([inner, repeat]) => `(?:${inner})${repeat}`),
    ),
  })).choice;
  const text = fc.string({ unit: fc.constantFrom('a', 'b', 'C', '1', '.', '-'), maxLength: 8 });
  await fc.assert(
    fc.property(pattern, text, (source, subject) => {
      const compiled = compilePattern(source);
      // A few of those made up are over the limits of what a pattern may be.
      fc.pre(compiled.ok || !/at most 256|too many repetitions|invalid repeat count/.test(compiled.reason));
      assert.equal(matches(source, subject), nativeMatch(source, subject), `${source} on ${subject}`);
    }),
    { numRuns: 1_000 },
  );
});

test('patterns that cause catastrophic backtracking elsewhere terminate', () => {
  const long = `${'a'.repeat(5_000)}!`;
  for (const pattern of ['^(a+)+$', '^(a|a)*$', '^(a*)*b$', '(a|aa)+$', '(.*)*=', '^((a*)*)*$']) {
    assert.equal(matches(pattern, long), false, pattern);
  }
});

test('POSIX classes and the other escapes of RE2 match, in either case', () => {
  assert.equal(matches('^[[:alpha:]]+$', 'Web'), true);
  assert.equal(matches('^[[:alpha:]]+$', 'web1'), false);
  for (const pattern of ['^[[:upper:]]+$', '^\\p{Lu}+$', '^\\x57eb$', '\\bweb\\b', '^\\QWEB\\E$', '(?i)WEB'])
    assert.equal(matches(pattern, 'Web'), true, pattern);
});

test('patterns that plain RE2 rejects or reads differently match as in version 0.1.0', () => {
  const cases = [
    ['{3}x', '{3}x', 'x'],
    ['^a{2}{3}$', 'aa{3}', 'aaaaaa'],
    ['^a{02}$', 'aa', 'a{02}'],
    ['^\\é$', 'é', 'É'],
    ['^[A-z]$', 'Q', '_'],
    ['^[\\.-z]$', '-', 'm'],
    ['^a.b$', 'a\nb', 'a\nb\n'],
  ] as const;
  for (const [pattern, matching, other] of cases) {
    assert.equal(matches(pattern, matching), true, `${pattern} on ${matching}`);
    assert.equal(matches(pattern, other), false, `${pattern} on ${other}`);
  }
});

test('an invalid pattern is rejected with a reason', async () => {
  const refusals = {
    '(a': 'missing closing )',
    'a)': 'unexpected )',
    '[a': 'missing closing ]',
    '*a': 'missing argument to repetition operator',
    'a{3,1}': 'invalid repeat count',
    '[z-a]': 'invalid character class range',
    '(?=a)': 'invalid or unsupported Perl syntax',
    '(a)\\1': 'invalid escape sequence',
    'a\\': 'trailing backslash at end of expression',
    '((a{99}){99}){99}': 'invalid repeat count',
    '.{999}.{999}.{999}': 'too many repetitions',
    [`${'a'.repeat(257)}`]: 'must be at most 256 characters',
  };
  for (const [pattern, reason] of Object.entries(refusals)) {
    assert.deepEqual(compilePattern(pattern), { ok: false, reason });
  }
  assert.ok(compilePattern('(((){999}){999}){999}').ok, 'nothing repeated is nothing');
  await fc.assert(fc.property(fc.string({ maxLength: 300 }), (text) => void compilePattern(text)));
});

test('a pattern that begins with (?-i) is case-sensitive', () => {
  const pattern = compilePattern('(?-i)^Rack-[a-c]$');
  assert.ok(pattern.ok);
  assert.deepEqual(['Rack-a', 'rack-a', 'Rack-A'].map(pattern.value), [true, false, false]);
});
