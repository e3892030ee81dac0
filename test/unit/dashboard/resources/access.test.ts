import assert from 'node:assert/strict';
import { test } from 'node:test';
import { attemptOf, resumedAttempt } from '../../../../src/dashboard/browser/account/attempt.ts';
import {
  readPage,
  refreshPage,
  type Shown,
} from '../../../../src/dashboard/browser/pages/access/audit-pages.ts';
import { tokenRequest } from '../../../../src/dashboard/browser/pages/access/token-form.ts';
import type { AuditPage, AuditQuery } from '../../../../src/model/audit/api.ts';
import type { AuditRecord } from '../../../../src/model/audit/record.ts';

test("a provider's redirect is accepted only with the state of this tab's attempt", () => {
  const attempt = attemptOf({ ticket: 't', url: 'https://id.test/auth?state=s1' }, '#/nodes', false);
  const stored = JSON.stringify(attempt);
  assert.deepEqual(resumedAttempt(stored, 'code=c&state=s1'), {
    ticket: 't',
    state: 's1',
    hash: '#/nodes',
    closes: false,
  });
  const stateless = JSON.stringify({ ...attempt, state: null });
  for (const [kept, query] of [
    [stored, 'code=c&state=s2'],
    [null, 'code=c&state=s1'],
    [stateless, 'code=c'],
  ] as const)
    assert.throws(() => resumedAttempt(kept, query), { code: 'UNAUTHENTICATED' });
  assert.throws(() => attemptOf({ ticket: 't', url: 'javascript:0' }, '', false), /not an http or https URL/);
});

test('the request for a token and its command agree, and only some roles have stacks', () => {
  const { params, command } = tokenRequest({
    name: ' ci ',
    role: 'deployer',
    stacks: 'shop, team-* ',
    days: 7,
  });
  assert.deepEqual(params, { name: 'ci', role: 'deployer', stacks: ['shop', 'team-*'], ttlMs: 604_800_000 });
  assert.equal(command.join(' '), 'token create --name ci --role deployer --stack shop,team-* --expires 7d');
  assert.deepEqual(tokenRequest({ name: 'a', role: 'admin', stacks: 'shop', days: 0 }).params, {
    name: 'a',
    role: 'admin',
  });
});

/** Records 1 to `length`, of which every tenth matches. A call examines at most 7. */
function logOf(length: number, examined: number[] = []) {
  return async ({ after, newestFirst }: AuditQuery): Promise<AuditPage> => {
    const all = Array.from({ length }, (_, at) => at + 1);
    const rest = newestFirst
      ? all.filter((at) => at < Number(after ?? Infinity)).reverse()
      : all.slice(Number(after));
    const scanned = rest.slice(0, 7);
    examined.push(...scanned);
    const records = scanned.filter((at) => at % 10 === 0).map((at) => ({ cursor: `${at}` }) as AuditRecord);
    return { records, cursor: `${scanned.at(-1) ?? after}`, more: rest.length > 7, end: `${length}` };
  };
}
const textOf = ({ records, hasOlder }: Shown): string =>
  `${records.map(({ cursor }) => cursor).join()}${hasOlder ? '+' : ''}`;

test('a page of the audit log is filled across short and empty responses', async () => {
  assert.equal(textOf(await readPage(logOf(48), {}, 2)), '40,30+');
  assert.equal(textOf(await readPage(logOf(48), { after: '30' }, 2)), '20,10');
});

test('the first page reads only what is new, unless that is much', async () => {
  const [first, examined] = [await readPage(logOf(28), {}, 2), [] as number[]];
  assert.equal(textOf(await refreshPage(logOf(31, examined), {}, 2, first)), '30,20+');
  assert.deepEqual(examined, [29, 30, 31]);
  assert.equal(textOf(await refreshPage(logOf(95), {}, 2, first)), '90,80+');
});
