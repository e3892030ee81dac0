/** The parameters of `service.logs` that a manager applies for the dashboard. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { queryLogs } from '../../../../src/manager/api/streams/log-query.ts';
import type { ServiceLogBatch, ServiceLogsParams } from '../../../../src/model/api.ts';
import { readServiceLogsParams } from '../../../../src/model/validation/task-io-schema.ts';
import { plainLogText } from '../../../../src/model/log-filter.ts';
import { linesBatch } from './batches.ts';

const { signal } = new AbortController();
const PLAIN = { ref: 'web', follow: false, tail: null, sinceMs: null };

const linesOf = (batches: readonly ServiceLogBatch[]): string[] =>
  batches.flatMap((batch) =>
    batch.kind === 'lines' ? batch.records.map(({ line }) => line) : [batch.message],
  );

it('merges and filters, and passes on only what older nodes know', async () => {
  const requests: ServiceLogsParams[] = [];
  async function* read(params: ServiceLogsParams): AsyncGenerator<ServiceLogBatch> {
    requests.push(params);
    yield linesBatch(params.ref, [
      [1, `${params.ref} \u001b[31mA\u001b[0m.b`],
      [2, 'axb'],
      [9, 'a.b late'],
    ]);
    yield linesBatch(params.ref, [[10, 'none']]);
  }
  const params = { ...PLAIN, moreRefs: ['db', 'web'], contains: 'a.B', untilMs: 5 };
  const batches = await Array.fromAsync(queryLogs(params, read, signal));
  assert.deepEqual(requests, [PLAIN, { ...PLAIN, ref: 'db' }]);
  assert.deepEqual(linesOf(batches).map(plainLogText).sort(), ['db A.b', 'web A.b']);
  const positions = new Map(batches.map((batch) => [batch.taskId, batch.kind === 'lines' && batch.position]));
  assert.deepEqual(Object.fromEntries(positions), { web: '10', db: '10' });
});

it('reports a missing service among several, and fails for a denied one', async () => {
  async function* read({ ref }: ServiceLogsParams): AsyncGenerator<ServiceLogBatch> {
    if (ref === 'gone') throw new SwarmdError('NOT_FOUND', 'no gone');
    if (ref === 'other') throw new SwarmdError('PERMISSION_DENIED', 'not yours');
    yield linesBatch(ref, [[1, 'line']]);
  }
  const run = (ref: string, ...moreRefs: string[]): Promise<ServiceLogBatch[]> =>
    Array.fromAsync(queryLogs({ ...PLAIN, ref, moreRefs }, read, signal));
  assert.deepEqual(linesOf(await run('web', 'gone')).sort(), ['line', 'no gone']);
  await assert.rejects(run('gone'), { code: 'NOT_FOUND' });
  await assert.rejects(run('web', 'other'), { code: 'PERMISSION_DENIED' });
});

it('joins the lines that wait for a slow client, up to a limit, and stops reading when it leaves', async () => {
  let produced = 0;
  let stopped: AbortSignal | undefined;
  async function* read(_params: ServiceLogsParams, either: AbortSignal): AsyncGenerator<ServiceLogBatch> {
    stopped = either;
    for (;;) yield linesBatch('web', [[produced, `${produced++}`]]);
  }
  const received: ServiceLogBatch[] = [];
  for await (const batch of queryLogs({ ...PLAIN, moreRefs: [] }, read, signal)) {
    if (received.push(batch) === 4) break;
    await setImmediate();
  }
  const lines = linesOf(received);
  assert.deepEqual(lines, Array.from(lines.keys(), String));
  assert.ok(lines.length > 5_000, `${lines.length} lines in four batches`);
  assert.ok(produced - lines.length < 5_000, `${produced - lines.length} lines read ahead`);
  assert.equal(stopped?.aborted, true);
});

it('refuses too long a search and too many services', () => {
  const isValid = (more: object): boolean => readServiceLogsParams({ ...PLAIN, ...more }).ok;
  const refs = (length: number): object => ({ moreRefs: Array.from({ length }, () => 'db') });
  assert.deepEqual([refs(999), refs(1_000)].map(isValid), [true, false]);
  assert.deepEqual(
    [1_000, 1_001].map((length) => isValid({ contains: 'x'.repeat(length) })),
    [true, false],
  );
});

it('drops escape sequences and spells out other controls', () => {
  const line = '\u001b[1;31m<b>\u001b[0m\t\u001b]8;;http://x\u0007link\u202e\u0008\u001b\r';
  assert.equal(plainLogText(line), '<b>\tlink\\u202e\\u0008\\u001b');
});
