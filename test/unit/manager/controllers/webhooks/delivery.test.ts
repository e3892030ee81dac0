/** Webhooks from the API to a receiver on loopback, with a fake clock: signatures, retries, storms and new leaders. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type { Clock } from '../../../../../src/base/clock.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { AlertBacklog } from '../../../../../src/manager/controllers/webhooks/core/backlog.ts';
import { RETRY_FOR_MS } from '../../../../../src/manager/controllers/webhooks/core/queue.ts';
import { signatureHeaders } from '../../../../../src/manager/controllers/webhooks/message.ts';
import { ATTEMPT_TIMEOUT_MS } from '../../../../../src/manager/controllers/webhooks/post.ts';
import {
  GATHER_MS,
  RETRY_MAX_MS,
  WebhookSender,
} from '../../../../../src/manager/controllers/webhooks/sender.ts';
import { featureTable, proposalRefusal } from '../../../../../src/manager/state/feature-levels.ts';
import type { ApiParams } from '../../../../../src/model/api.ts';
import type { Alert, HistoryEvent } from '../../../../../src/model/history/event.ts';
import { WEBHOOKS_MAX } from '../../../../../src/model/history/webhook.ts';
import { isSigned, WebhookReceiver } from '../../../../support/fakes/webhook-receiver.ts';
import { aNode } from '../../../../support/fixtures/builders.ts';
import { type LogLine, recordingLogger } from '../../../../support/fixtures/manager.ts';
import { StackCluster } from '../../../../support/fixtures/stack-cluster.ts';
import { waitFor } from '../../../../support/wait.ts';

const PATH = '/hooks/T0KEN';

function anAlert(alert: Alert, name: string, stack?: string): HistoryEvent {
  const kind = alert === 'node-lost' ? 'node' : 'service';
  const base = { id: '1.0', atMs: 5_000, kind, action: 'x', objectId: name, name, attributes: {} } as const;
  return { ...base, message: `${name} has trouble`, alert, ...(stack === undefined ? {} : { stack }) };
}

const until = <T>(what: string, probe: () => T | undefined | false): Promise<T> =>
  waitFor(what, probe, { everyMs: 1 });

/** A leader, and the backlog of a follower that `elect` makes the next one. */
function setUp(t: TestContext, level = 4) {
  const cluster = new StackCluster(level);
  const { log, store } = cluster;
  const manual = new ManualClock(log.nowMs);
  /** The delays of the pending timers. */
  const timers = new Set<{ delayMs: number }>();
  const clock: Clock = {
    nowMs: () => log.nowMs,
    monotonicMs: () => manual.monotonicMs(),
    setTimer(delayMs, callback) {
      const entry = { delayMs };
      timers.add(entry);
      const timer = manual.setTimer(delayMs, () => timers.delete(entry) && callback());
      return { cancel: () => timers.delete(entry) && timer.cancel() };
    },
  };
  const lines: LogLine[] = [];
  const backlogs = [new AlertBacklog(store), new AlertBacklog(store)] as const;
  const lead = (alerts: AlertBacklog) =>
    new WebhookSender(cluster.context, { alerts, clock, log: recordingLogger(lines) });
  let sender = lead(backlogs[0]);
  let events: HistoryEvent[] = [];
  log.onApplied = (changes) => {
    for (const backlog of backlogs) backlog.applied(changes, () => events);
    sender.changed(changes);
  };
  t.after(() => sender.stop());
  const pass = (ms: number): void => {
    log.nowMs += ms;
    manual.advance(ms);
  };
  const stored = (name = 'ops') => store.get('webhook', name) ?? assert.fail(`no webhook ${name}`);
  return {
    cluster,
    lines,
    timers,
    pass,
    stored,
    async webhook(name = 'ops', more: Partial<ApiParams<'webhook.create'>> = {}) {
      const receiver = await new WebhookReceiver().start();
      t.after(() => receiver.stop());
      const { secret } = await cluster.call('webhook.create', { name, url: receiver.origin + PATH, ...more });
      return { receiver, secret, got: receiver.deliveries };
    },
    /** Applies an entry that has these events. */
    raise(...alerts: HistoryEvent[]): void {
      events = alerts;
      log.apply([{ kind: 'create', table: 'node', object: aNode(`at-${store.index}`) }]);
      events = [];
    },
    /** Waits for the failure of the attempt that began just now, and returns the delay before the next one. */
    async failure(error: string): Promise<number> {
      await until('a failure', () => stored().lastAttempt?.at === log.nowMs && timers.size > 0);
      assert.equal(stored().lastAttempt?.error, error);
      return [...timers][0]?.delayMs ?? 0;
    },
    drained: (name = 'ops') =>
      until('the delivery', () => stored(name).lastAttempt?.error === '' && stored(name).queue.length === 0),
    async elect(): Promise<void> {
      await sender.stop();
      sender = lead(backlogs[1]);
    },
  };
}

describe('webhook delivery', () => {
  it("signs as the test vector of Standard Webhooks' libraries has it", () => {
    const message = { id: 'msg_p5jXN8AQM9LWM0D4loKWxJek', body: '{"test": 2432232314}' };
    assert.deepEqual(signatureHeaders(message, 'whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw', 1_614_265_330_999), {
      'webhook-id': message.id,
      'webhook-timestamp': '1614265330',
      'webhook-signature': 'v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=',
    });
  });

  it("posts a signed alert whose text keeps users' text as text, and is idle afterwards", async (t) => {
    const { webhook, raise, pass, drained, timers } = setUp(t);
    const { got, secret } = await webhook();
    const other = await webhook('other', { alerts: ['node-lost'] });
    assert.equal(timers.size, 0);
    const event = anAlert('update-failed', '<!channel> & @here\né');
    raise(event);
    pass(GATHER_MS);
    await drained();
    const [delivery = assert.fail()] = got;
    assert.deepEqual(delivery.body, {
      type: 'alert.update_failed',
      timestamp: '1970-01-01T00:00:05.000Z',
      text: 'Update failed: &lt;!channel&gt; &amp; @\u200bhere\\u000aé has trouble',
      mrkdwn: false,
      data: { clusterId: 'cluster', count: 1, events: [event] },
    });
    assert.deepEqual(
      [delivery.path, delivery.headers['content-length']],
      [PATH, String(Buffer.byteLength(delivery.raw))],
    );
    assert.deepEqual(
      [await isSigned(delivery, secret), await isSigned(delivery, other.secret)],
      [true, false],
    );
    assert.deepEqual([got.length, other.got.length, timers.size], [1, 0, 0]);
  });

  it('filters the alerts of services by stack, but not those of nodes', async (t) => {
    const { webhook, raise, pass, drained } = setUp(t);
    const { got } = await webhook('ops', { stacks: ['team-*'] });
    raise(
      anAlert('crash-loop', 'mine', 'team-a'),
      anAlert('crash-loop', 'theirs', 'shop'),
      anAlert('crash-loop', 'loose'),
      anAlert('node-lost', 'n9'),
    );
    pass(GATHER_MS);
    await drained();
    assert.deepEqual(
      got.flatMap(({ body }) => body.data.events.map(({ name }) => name)),
      ['n9', 'mine'],
    );
  });

  it('retries the same message with a growing delay, and honours Retry-After', async (t) => {
    const { webhook, raise, pass, failure, drained } = setUp(t);
    const { receiver, got, secret } = await webhook();
    receiver.answer = 500;
    raise(anAlert('node-lost', 'n1'));
    pass(GATHER_MS);
    let delayMs = 0;
    for (let attempt = 0; attempt < 12; attempt++) {
      pass(delayMs);
      delayMs = await failure('HTTP 500');
      const most = Math.min(RETRY_MAX_MS, 1_000 * 2 ** attempt);
      assert.ok(delayMs >= most / 2 && delayMs <= most, `${delayMs} ms after attempt ${attempt}`);
    }
    receiver.answer = (response) => response.writeHead(429, { 'retry-after': '99999' }).end();
    pass(delayMs);
    assert.equal(await failure('HTTP 429'), RETRY_MAX_MS);
    receiver.answer = 200;
    pass(RETRY_MAX_MS);
    await drained();
    assert.equal(new Set(got.map(({ id, raw }) => id + raw)).size, 1);
    for (const delivery of got) assert.ok(await isSigned(delivery, secret));
    assert.notEqual(got[0]?.headers['webhook-timestamp'], got.at(-1)?.headers['webhook-timestamp']);
  });

  it('gives a message up after its time, counts it, and reveals the URL nowhere', async (t) => {
    const { cluster, webhook, raise, pass, failure, lines } = setUp(t);
    const { receiver, secret } = await webhook();
    receiver.stop();
    raise(anAlert('node-lost', 'n1'), anAlert('node-lost', 'n2'));
    pass(GATHER_MS);
    const counts = async () =>
      (await cluster.call('webhook.list', {})).map(({ pending, dropped }) => [pending, dropped]);
    await failure('connection refused');
    pass(RETRY_FOR_MS - RETRY_MAX_MS);
    await failure('connection refused');
    assert.deepEqual(await counts(), [[2, 0]]);
    pass(RETRY_MAX_MS);
    await failure('connection refused');
    assert.deepEqual(await counts(), [[0, 2]]);
    const shown = JSON.stringify([await cluster.call('webhook.list', {}), lines, cluster.store.all('audit')]);
    assert.ok(shown.includes(receiver.origin) && !shown.includes('T0KEN') && !shown.includes(secret), shown);
  });

  it('times out a receiver that hangs, which delays no other', async (t) => {
    const { webhook, raise, pass, failure, drained } = setUp(t);
    const hanging = await webhook();
    const other = await webhook('other');
    hanging.receiver.answer = () => {};
    raise(anAlert('node-lost', 'n1'));
    pass(GATHER_MS);
    await drained('other');
    await until('the request', () => hanging.got.length === 1);
    assert.equal(other.got.length, 1);
    pass(ATTEMPT_TIMEOUT_MS);
    await failure('no response within 15 s');
    await until('the connection to close', () => hanging.receiver.connections === 0);
  });

  it('follows no redirect, and does not wait for a body', async (t) => {
    const { webhook, raise, pass, failure, drained } = setUp(t);
    const { receiver, got } = await webhook();
    receiver.answer = (response) => response.writeHead(307, { location: '/elsewhere' }).end();
    raise(anAlert('node-lost', 'n1'));
    pass(GATHER_MS);
    const delayMs = await failure('HTTP 307: redirects are not followed');
    receiver.answer = (response) => response.writeHead(200).write('never ends');
    pass(delayMs);
    await drained();
    await until('the connection to close', () => receiver.connections === 0);
    assert.deepEqual(
      got.map(({ path }) => path),
      [PATH, PATH],
    );
  });

  it('sends 500 lost nodes as one message with a count', async (t) => {
    const { webhook, raise, pass, drained } = setUp(t);
    const { got } = await webhook();
    for (let i = 0; i < 500; i++) raise(anAlert('node-lost', `n${i}`));
    pass(GATHER_MS);
    await drained();
    assert.deepEqual(
      got.map(({ body: { data } }) => [data.count, data.events.length]),
      [[500, 10]],
    );
    assert.match(got[0]?.body.text ?? '', /^500 nodes lost:\nn0 has trouble\n[^]*\nand 490 more$/);
  });

  it('sends a queued message under the same id from the next leader', async (t) => {
    const { webhook, raise, pass, elect, drained } = setUp(t);
    const { receiver, got } = await webhook();
    receiver.answer = () => {};
    raise(anAlert('update-failed', 'web'));
    pass(GATHER_MS);
    await until('the request', () => got.length === 1);
    receiver.answer = 204;
    await elect();
    await drained();
    pass(GATHER_MS);
    await drained();
    assert.deepEqual([got.length, got[1]?.id, got[1]?.raw], [2, got[0]?.id, got[0]?.raw]);
  });

  it('delivers an alert that the last leader could not queue', async (t) => {
    const { cluster, webhook, raise, pass, elect, drained, lines } = setUp(t);
    const { got } = await webhook();
    raise(anAlert('crash-loop', 'web'));
    cluster.log.answers.push({ kind: 'not-leader' });
    pass(GATHER_MS);
    await until('the failure', () => lines.length > 0);
    await elect();
    pass(GATHER_MS);
    await drained();
    assert.deepEqual(
      got.map(({ body }) => body.text),
      ['Crash loop: web has trouble'],
    );
  });

  it('ends the request of a webhook that is removed', async (t) => {
    const { cluster, webhook, raise, pass, timers } = setUp(t);
    const { receiver, got } = await webhook();
    receiver.answer = () => {};
    raise(anAlert('node-lost', 'n1'));
    pass(GATHER_MS);
    await until('the request', () => got.length === 1);
    raise(anAlert('node-lost', 'n2'));
    await cluster.call('webhook.remove', { name: 'ops' });
    await until('the connection to close', () => receiver.connections === 0);
    pass(GATHER_MS);
    await until('the last timer', () => timers.size === 0);
    assert.equal(got.length, 1);
  });
});

describe('webhook formats', () => {
  const name = '```<!all> @all [a](b)';
  const text = `Node lost: ${name} has trouble`;
  const card = {
    body: [{ type: 'RichTextBlock', inlines: [{ type: 'TextRun', text }] }],
    type: 'AdaptiveCard',
    version: '1.2',
    $schema: 'http://adaptivecards.io/schemas/adaptive-card.json',
  };
  for (const [format, body] of Object.entries({
    slack: {
      text: 'Node lost: ```&lt;!all&gt; @\u200ball [a](b) has trouble',
      mrkdwn: false,
      unfurl_links: false,
      unfurl_media: false,
    },
    mattermost: { text: "```\nNode lost: '''‹!all> @all [a](b) has trouble\n```" },
    discord: {
      content: "```\nNode lost: '''<!all> @all [a](b) has trouble\n```",
      allowed_mentions: { parse: [] },
    },
    teams: {
      type: 'message',
      attachments: [
        { contentType: 'application/vnd.microsoft.card.adaptive', contentUrl: null, content: card },
      ],
    },
    ntfy: text,
  }))
    it(`${format} gets alerts and tests in its own, with users' text as text`, async (t) => {
      const { cluster, webhook, raise, pass, drained } = setUp(t, 8);
      const { got, secret } = await webhook('ops', { format });
      raise(anAlert('node-lost', name));
      pass(GATHER_MS);
      await drained();
      assert.deepEqual(got[0].body, body);
      assert.ok(await isSigned(got[0], secret));
      await cluster.call('webhook.test', { name: 'ops' });
      assert.equal(got[1].raw, got[0].raw.replace(/Node lost.*trouble/, 'Test of the swarmd webhook ops'));
      assert.equal((await cluster.call('webhook.list', {}))[0].format, format);
    });

  it("a storm of long alerts fits the receiver's limit, and names each", async (t) => {
    const { webhook, raise, pass, drained } = setUp(t, 8);
    const [discord, ntfy] = [
      await webhook('a', { format: 'discord' }),
      await webhook('b', { format: 'ntfy' }),
    ];
    raise(
      ...Array.from({ length: 30 }, (_, i) =>
        anAlert('node-lost', `n${i}${(i % 2 ? '🔥' : '\n').repeat(400)}`),
      ),
    );
    pass(GATHER_MS);
    await Promise.all([drained('a'), drained('b')]);
    for (const [sent, bytesMax] of [
      [discord.got[0].body.content, 2_000],
      [ntfy.got[0].raw, 4_096],
    ]) {
      assert.ok(Buffer.byteLength(sent) <= bytesMax);
      assert.match(sent, /30 nodes lost:\n(?:n\d.*…\n){9}n9🔥+…\nand 20 more/u);
    }
  });

  it('is refused while a manager would ignore it', async (t) => {
    const { cluster, webhook } = setUp(t, 7);
    const refusal = () => proposalRefusal(cluster.store, cluster.log.batches.at(-1), featureTable);
    await webhook('plain');
    assert.equal(refusal(), null);
    await webhook('chat', { format: 'teams' });
    assert.match(refusal().message, /format needs feature level 8/);
  });
});

describe('webhook methods', () => {
  it('tests a webhook once, with the credentials of its URL, and records the outcome', async (t) => {
    const { cluster, webhook } = setUp(t);
    const { receiver, got } = await webhook();
    const url = receiver.origin.replace('//', '//user:pass@');
    const { secret, origin } = await cluster.call('webhook.create', { name: 'basic', url });
    assert.equal((await cluster.call('webhook.test', { name: 'basic' })).error, '');
    const [delivery = assert.fail()] = got;
    assert.deepEqual(
      [delivery.body.type, delivery.headers.authorization, origin],
      ['webhook.test', `Basic ${btoa('user:pass')}`, receiver.origin],
    );
    assert.ok(await isSigned(delivery, secret));
    receiver.answer = (response) => response.destroy();
    await cluster.call('webhook.test', { name: 'ops' });
    assert.deepEqual(
      (await cluster.call('webhook.list', {})).map(({ lastAttempt }) => lastAttempt?.error),
      ['connection closed without a response', ''],
    );
    const { records } = await cluster.call('audit.list', {});
    assert.deepEqual(
      records.slice(-2).map(({ operation, outcome, detail }) => [operation, outcome, detail]),
      [
        ['webhook.test', 'succeeded', undefined],
        ['webhook.test', 'failed', 'connection closed without a response'],
      ],
    );
  });

  it('gives a retried creation its secret, but not that of a later webhook of the name', async (t) => {
    const { cluster, webhook, pass } = setUp(t);
    const params = { name: 'new', url: (await webhook()).receiver.origin };
    const keyed = () => cluster.call('webhook.create', { ...params, once: 'a-key-of-16-chars' });
    assert.deepEqual(await keyed(), await keyed());
    await cluster.call('webhook.remove', { name: 'new' });
    pass(1);
    await cluster.call('webhook.create', params);
    await assert.rejects(keyed(), { code: 'NOT_FOUND' });
  });

  it('refuses bad input without repeating the URL', async (t) => {
    const { cluster, webhook } = setUp(t);
    const url = (await webhook()).receiver.origin + PATH;
    const create = (more: object) => cluster.call('webhook.create', { name: 'new', url, ...more });
    for (const bad of [url.replace('http', 'ftp'), PATH, url + 'x'.repeat(2_048)])
      await assert.rejects(create({ url: bad }), {
        code: 'INVALID_ARGUMENT',
        message: /^invalid URL(?!.*T0KEN)/,
      });
    await assert.rejects(create({ name: 'a b' }), /invalid name/);
    await assert.rejects(create({ alerts: ['fire'] }), /must be one of update-failed, node-lost, crash-loop/);
    await assert.rejects(create({ stacks: [7] }), /invalid stack pattern 7/);
    await assert.rejects(create({ name: 'ops' }), { code: 'ALREADY_EXISTS' });
    await assert.rejects(cluster.call('webhook.test', { name: 'new' }), { code: 'NOT_FOUND' });
    await assert.rejects(
      new StackCluster(3).call('webhook.create', { name: 'new', url }),
      /needs feature level 4/,
    );
    for (let i = 1; i < WEBHOOKS_MAX; i++) await create({ name: `w${i}` });
    await assert.rejects(create({}), { code: 'RESOURCE_EXHAUSTED' });
  });
});
