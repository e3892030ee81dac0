import assert from 'node:assert/strict';
import test from 'node:test';
import fc from 'fast-check';
import { compilePattern } from '../../../src/model/placement/pattern.ts';

function matches(pattern: string, text: string): boolean {
  const compiled = compilePattern(pattern);
  assert.ok(compiled.ok, compiled.ok ? '' : `${pattern}: ${compiled.reason}`);
  return compiled.value(text);
}

test('patterns match as JavaScript does, without regard to case', () => {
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
  fc.assert(
    fc.property(pattern, text, (source, subject) => {
      const compiled = compilePattern(source);
      // A few of those made up are over the limits of what a pattern may be.
      fc.pre(compiled.ok || !/characters at most|repeats too much/.test(compiled.reason));
      assert.equal(
        matches(source, subject),
        new RegExp(source, 'is').test(subject),
        `${source} on ${subject}`,
      );
    }),
    { numRuns: 1_000 },
  );
});

test('patterns that take others forever are answered by a number of steps that text and pattern bound', () => {
  const long = `${'a'.repeat(5_000)}!`;
  for (const pattern of ['^(a+)+$', '^(a|a)*$', '^(a*)*b$', '(a|aa)+$', '(.*)*=', '^((a*)*)*$']) {
    assert.equal(matches(pattern, long), false, pattern);
  }
});

test('what is no pattern is refused in words', () => {
  const refusals = {
    '(a': "a '(' is not closed",
    'a)': "there is a ')' without its '('",
    '[a': "a '[' is not closed",
    '*a': "there is nothing before '*' to repeat",
    'a{3,1}': '{3,1} ends before it begins',
    '[z-a]': 'the range z-a ends before it begins',
    '(?=a)': "of groups that begin with '(?' only '(?:' is supported",
    '(a)\\1': "'\\1' is not supported",
    'a\\': "it ends with a single '\\'",
    '((a{99}){99}){99}': 'the pattern repeats too much',
    [`${'a'.repeat(257)}`]: 'a pattern has 256 characters at most',
  };
  for (const [pattern, reason] of Object.entries(refusals)) {
    assert.deepEqual(compilePattern(pattern), { ok: false, reason });
  }
  assert.ok(compilePattern('(((){999}){999}){999}').ok, 'nothing repeated is nothing');
  fc.assert(fc.property(fc.string({ maxLength: 300 }), (text) => void compilePattern(text)));
});
