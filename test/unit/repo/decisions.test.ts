/** The checks behind the index of decision records. docs.test.ts applies them to the real records. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { indexOf } from '../../../tools/docs/decisions.ts';

function records(...statuses: readonly string[]): Record<string, string> {
  return Object.fromEntries(
    statuses.map((status, at) => [
      `000${at + 1}-a.md`,
      `# ${at + 1}. Title\n\n**Status** ${status}\n\nText.\n`,
    ]),
  );
}

const OLD = 'accepted, 2026-11. Partly superseded by [ADR 2](0002-a.md), which replaces a timeout.';
const NEW = 'accepted, 2026-12. Supersedes the timeout of\n[ADR 1](0001-a.md). Extends [ADR 3](0003-a.md).';

test('the index goes by subject, and marks the record that was replaced', () => {
  const lines = indexOf(records(OLD, NEW, 'proposed.'), { Later: [3, 2], First: [1] }).split('\n');
  assert.deepEqual(
    lines.filter((line) => /^(##|\| \d)/.test(line)),
    [
      '## Later',
      '| 2 | [Title](0002-a.md) | accepted |',
      '| 3 | [Title](0003-a.md) | proposed |',
      '## First',
      '| 1 | [Title](0001-a.md) | **partly superseded** by [ADR 2](0002-a.md) |',
    ],
  );
});

test('each record has one subject, and each listed number one record', () => {
  const texts = records('accepted.', 'accepted.');
  assert.throws(() => indexOf(texts, { A: [1] }), /ADR 2 needs exactly one subject/);
  assert.throws(() => indexOf(texts, { A: [1, 2], B: [1] }), /ADR 1 needs exactly one subject/);
  assert.throws(() => indexOf(texts, { A: [1, 2, 3] }), /ADR 3 needs exactly one file/);
  const twice = { ...texts, '0002-b.md': texts['0002-a.md'] ?? '' };
  assert.throws(() => indexOf(twice, { A: [1, 2] }), /ADR 2 needs exactly one file/);
  assert.throws(() => indexOf(records('maybe.'), { A: [1] }), /0001-a\.md must begin with/);
});

test('a replacement that only one of the two records states is refused', () => {
  const amended = 'accepted. Amended by [ADR 2](0002-a.md).';
  for (const texts of [records(OLD, 'accepted.'), records('accepted.', NEW), records(amended, NEW)])
    assert.throws(
      () => indexOf(texts, { A: [1, 2] }),
      /only one of the two statuses says that ADR 2 \w+ ADR 1/,
    );
});
