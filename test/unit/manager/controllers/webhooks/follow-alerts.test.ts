/** A snapshot replaces the entries from which a restarted manager would learn of alerts that are in no queue. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { followAlerts } from '../../../../../src/manager/controllers/webhooks/follow-alerts.ts';
import { encodeBatch } from '../../../../../src/manager/state/codec.ts';
import { StoreStateMachine } from '../../../../../src/manager/state/state-machine.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { aNode } from '../../../../support/fixtures/builders.ts';
import { recordingLogger } from '../../../../support/fixtures/manager.ts';
import { StackCluster } from '../../../../support/fixtures/stack-cluster.ts';

for (const end of ['the alert is queued', 'no leader has queued it for a minute'])
  test(`a snapshot waits until ${end}`, async () => {
    const [machine, clock] = [new StoreStateMachine(recordingLogger([])), new ManualClock()];
    const { store } = machine;
    const cluster = new StackCluster(4);
    await cluster.call('webhook.create', { name: 'ops', url: 'http://127.0.0.1/hook' });
    store.load(cluster.store.contents());
    const backlog = followAlerts(machine, clock);
    const apply = (action) => machine.apply(store.index + 1, encodeBatch({ at: 1, actions: [action] }));
    const update = (table, id, fields) => apply(put(table, { ...store.get(table, id), ...fields }));
    apply({ kind: 'create', table: 'node', object: aNode('far') });
    await machine.flush();
    update('node', 'far', { status: { ...store.get('node', 'far').status, state: 'down' } });
    assert.equal(backlog.isEmpty, false);
    let isFlushed = false;
    void machine.flush().then(() => (isFlushed = true));
    await turn();
    assert.equal(isFlushed, false);
    if (end === 'the alert is queued') update('webhook', 'ops', { cursor: store.index });
    else clock.advance(60_000);
    await turn();
    assert.equal(isFlushed, true);
  });
