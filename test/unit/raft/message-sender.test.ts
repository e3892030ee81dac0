import assert from 'node:assert/strict';
import { it } from 'node:test';
import { withoutCovered } from '../../../src/raft/transport/message-sender.ts';
import { entry, from } from '../../raft/network.ts';

const append = (to: number, index: number, fields: object = {}) =>
  from(1, 'append', to, { term: 2, index, ...fields });
const answer = (index: number, fields: object = {}) =>
  from(2, 'append-response', 1, { term: 2, index, ...fields });

it('appends without entries are left out when another one follows', () => {
  const [first, second, toOther, last] = [
    append(2, 5),
    append(2, 5),
    append(3, 5),
    append(2, 5, { commit: 5 }),
  ];
  assert.deepEqual(withoutCovered([first, second, toOther, last]), [toOther, last]);
  const full = append(2, 5, { entries: [entry(2, 6)] });
  assert.deepEqual(withoutCovered([full, last]), [full, last], 'entries are never left out');
  assert.deepEqual(withoutCovered([first, full]), [full]);
  const newer = append(2, 5, { term: 3 });
  assert.deepEqual(withoutCovered([first, newer]), [first, newer], 'a new term is another conversation');
});

it('acknowledgements are left out when a later one acknowledges as much', () => {
  const [less, more] = [answer(5), answer(9)];
  assert.deepEqual(withoutCovered([less, more]), [more]);
  assert.deepEqual(withoutCovered([more, less]), [more, less]);
  const rejection = answer(9, { reject: true });
  assert.deepEqual(withoutCovered([less, rejection]), [less, rejection]);
  assert.deepEqual(withoutCovered([rejection, more]), [rejection, more]);
});
