/** Which hooks start a poll. */
import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { HOOK_BYTES_MAX, HOOK_INTERVAL_MS, PushHooks } from '../../../src/http/web/push-hooks.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';

const secretOf = (fill: number): string => `whsec_${Buffer.alloc(32, fill).toString('base64')}`;
const SECRET = secretOf(1);
const JSON_BODY = '{"message": "100% größer + a&b=c"}';
const FORM_BODY = new URLSearchParams({ payload: JSON_BODY }).toString();
const FORM = { 'content-type': 'application/x-www-form-urlencoded' };

const signed = (text: string, secret = SECRET) => ({
  'x-hub-signature-256': `sha256=${createHmac('sha256', secret).update(text).digest('hex')}`,
});

function standard(secret: string): object {
  const hmac = createHmac('sha256', Buffer.from(secret.slice(6), 'base64')).update(`id.17.${JSON_BODY}`);
  return {
    'webhook-id': 'id',
    'webhook-timestamp': '17',
    'webhook-signature': `v1,old v1,${hmac.digest('base64')}`,
  };
}

function receiver() {
  const clock = new ManualClock();
  const leader = { polls: 0, isLost: false };
  const hooks = new PushHooks({
    clock,
    secretOf: (stack) => (stack === 'shop' ? SECRET : undefined),
    poll: async () => (leader.isLost ? assert.fail('no leader') : leader.polls++),
  });
  /** A text arrives byte by byte. */
  const send = (body: string | Buffer[], headers: object, stack = 'shop', method = 'POST') =>
    hooks.receive(
      { method, url: `/hooks/git/${stack}`, headers: { ...headers } },
      typeof body === 'string' ? Array.from(Buffer.from(body), (byte) => Buffer.of(byte)) : body,
    );
  return { clock, leader, send };
}

const senders: [string, string, (secret: string) => object][] = [
  ['GitHub or Gitea with JSON', JSON_BODY, (secret) => signed(JSON_BODY, secret)],
  ['GitHub with a form', FORM_BODY, (secret) => ({ ...FORM, ...signed(FORM_BODY, secret) })],
  [
    'Gitea with a form',
    FORM_BODY,
    (secret) => ({ ...FORM, 'x-gitea-signature': 'a', ...signed(JSON_BODY, secret) }),
  ],
  [
    'Bitbucket',
    JSON_BODY,
    (secret) => ({ 'x-hub-signature': signed(JSON_BODY, secret)['x-hub-signature-256'] }),
  ],
  ["GitLab's secret token", JSON_BODY, (secret) => ({ 'x-gitlab-token': secret })],
  ["GitLab's signing token", JSON_BODY, standard],
];
for (const [name, body, headersOf] of senders)
  test(`${name}: only the stack's secret starts a poll, and only once`, async () => {
    const { leader, send } = receiver();
    for (const wrong of ['', secretOf(2)]) assert.equal(await send(body, headersOf(wrong)), 403);
    for (const secret of ['', SECRET]) assert.equal(await send(body, headersOf(secret), 'unknown'), 403);
    assert.equal(await send(body, headersOf(SECRET)), 202);
    assert.equal(await send(body, { ...headersOf(SECRET), 'x-github-delivery': 'new' }), 200);
    assert.equal(leader.polls, 1);
  });

test('changed, unsigned and oversized hooks start nothing, and delay no real one', async () => {
  const { leader, send } = receiver();
  for (let index = 0; index < 300; index++) assert.equal(await send(`${index}`, signed('a')), 403);
  assert.equal(await send('a', {}), 403);
  assert.equal(await send('a', signed('a'), 'shop', 'GET'), 405);
  assert.equal(await send('', { 'content-length': HOOK_BYTES_MAX + 1 }), 413);
  assert.equal(await send([Buffer.of(1), Buffer.alloc(HOOK_BYTES_MAX)], { 'x-gitlab-token': SECRET }), 413);
  assert.equal(await send('a', signed('a')), 202);
  assert.equal(leader.polls, 1);
});

test('hooks in quick succession share one later poll', async () => {
  const { clock, leader, send } = receiver();
  const statuses = Promise.all(['a', 'b', 'c', 'd'].map((body) => send(body, signed(body))));
  await setImmediate();
  assert.equal(leader.polls, 1);
  clock.advance(10 * HOOK_INTERVAL_MS);
  assert.deepEqual(await statuses, [202, 202, 202, 202]);
  assert.equal(leader.polls, 2);
});

test('a hook that reached no leader can be sent again', async () => {
  const { clock, leader, send } = receiver();
  leader.isLost = true;
  assert.equal(await send('a', signed('a')), 503);
  leader.isLost = false;
  clock.advance(HOOK_INTERVAL_MS);
  assert.equal(await send('a', signed('a')), 202);
});
