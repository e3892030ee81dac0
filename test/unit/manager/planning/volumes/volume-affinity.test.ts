/** Tasks and the data of their local volumes, through everything that happens to services and nodes. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { awaitedData, volumeRemedyOf } from '../../../../../src/model/status/task-codes.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { eventsOf } from '../../../../../src/manager/api/events.ts';
import { explainService } from '../../../../../src/manager/planning/forecast/explain.ts';
import { forecastNodes } from '../../../../../src/manager/planning/forecast/forecast.ts';
import { volumeWarnings } from '../../../../../src/manager/planning/volumes/records.ts';
import { defaultServiceSpec } from '../../../../../src/model/defaults.ts';
import { VOLUME_WAIT_MS } from '../../../../../src/model/placement/local-volumes.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import { FakeCluster } from '../../../../support/fakes/cluster.ts';
import {
  current,
  DAY_MS,
  database,
  listing,
  type Options,
  place,
  places,
  removeNode,
  report,
  specWith,
  warnings,
} from '../../../../support/fixtures/volumes.ts';

describe('a task returns to its data', () => {
  const reservations = { nanoCpus: 3e9 };
  const startFirst = { ...defaultServiceSpec.update, order: 'start-first' } as const;
  const cases: Record<string, (cluster: FakeCluster) => void> = {
    'after failing again and again': (cluster) => {
      for (let i = 0; i < 7; i++) {
        cluster.report(current(cluster), 'failed');
        cluster.advance(10_000);
      }
    },
    'after an update and a rollback': (cluster) => {
      cluster.updateImage('app:2');
      cluster.advance(60_000);
      cluster.rollback();
    },
    'after scaling to zero': (cluster) => {
      cluster.scale(0);
      cluster.advance(DAY_MS);
      cluster.scale(1);
    },
    'after its service was removed and created again': (cluster) => {
      const { spec } = cluster.service();
      cluster.remove();
      cluster.advance(DAY_MS);
      cluster.create(spec);
    },
    'where a manager placed it that kept no records': (cluster) => {
      cluster.apply([{ kind: 'delete', table: 'volume', id: 'data/svc/1', expect: null }]);
      cluster.failOver();
      cluster.updateImage('app:2');
    },
  };
  for (const [name, disturb] of Object.entries(cases)) {
    it(name, () => {
      // In the last two the old task holds room that the new one needs.
      for (const options of [
        {},
        { resources: { reservations } },
        { resources: { reservations }, update: startFirst },
      ]) {
        const cluster = database(options);
        disturb(cluster);
        cluster.advance(60_000);
        assert.deepEqual([places(cluster), warnings(cluster)], [['n3'], []]);
      }
    });
  }

  it('and is never rebalanced', () => {
    const cluster = database({
      mode: { kind: 'replicated', replicas: 4 },
      rebalance: { maxMoves: 1, margin: 2, cooldownMs: 1_000 },
    });
    assert.deepEqual(places(cluster), ['n3', 'n3', 'n3', 'n3']);
    assert.equal(cluster.tasks().length, 4, 'no move was tried');
  });

  it('but is not held by a node where it never started', () => {
    const cluster = new FakeCluster();
    cluster.fate = ({ nodeId }) => (nodeId === 'n1' ? 'rejected' : 'run');
    cluster.create(specWith({}));
    cluster.settle();
    report(cluster, 'n1', listing(['data']));
    cluster.advance(60_000);
    assert.deepEqual([places(cluster), warnings(cluster)], [['n2'], []]);
  });
});

describe('while its node is unavailable', () => {
  for (const [state, availability] of [
    ['down', 'active'],
    ['ready', 'drain'],
  ] as const) {
    it(`a task waits five minutes, across leaders, and then warns (${state}, ${availability})`, () => {
      const cluster = database();
      cluster.setNode('n3', state, availability);
      cluster.advance(VOLUME_WAIT_MS / 2);
      cluster.failOver();
      cluster.advance(VOLUME_WAIT_MS / 2 - 1);
      assert.deepEqual(places(cluster), []);
      const [explained] = explainService(cluster.store, cluster.service(), cluster.nowMs).tasks;
      assert.match(
        explained?.reason ?? '',
        /waiting up to 5 minutes for node host-n3, which has volume data/,
      );
      assert.match(explained?.help[0] ?? '', /^host-n3 /);
      const { status } = current(cluster);
      // The same with a code and, as an older manager stores it, without.
      for (const one of [status, { error: status.error }]) {
        const awaited = { nodeIds: ['n3'], volumes: ['data'], isTimed: true };
        assert.deepEqual(awaitedData(one, cluster.store.all('node')), awaited);
      }
      cluster.advance(1);
      assert.deepEqual(places(cluster), ['n1']);
      assert.deepEqual(warnings(cluster), [
        'starts on an empty volume data; its data is on node host-n3, to which a constraint can send the task back',
      ]);

      // The newest data is on n1 now, whatever the history says.
      cluster.scale(0);
      cluster.advance(60_000);
      cluster.setNode('n3', 'ready', 'active');
      cluster.scale(1);
      cluster.advance(60_000);
      assert.deepEqual([places(cluster), warnings(cluster)], [['n1'], []]);
    });
  }

  it('a start without the data is one event, and a forecast shows it', () => {
    const cluster = database();
    const outcome = forecastNodes(
      cluster.store,
      { lose: [], drain: [cluster.node('n3')] },
      { nowMs: cluster.nowMs, random: seededRandom(2) },
    );
    assert.match(
      outcome.kind === 'forecast' ? (outcome.forecast.moves[0]?.reason ?? '') : '',
      /empty volume data/,
    );

    const seen: unknown[] = [];
    let before = cluster.store.get('volume', 'data/svc/1') ?? null;
    cluster.afterApply = () => {
      const after = cluster.store.get('volume', 'data/svc/1') ?? null;
      const events = eventsOf([{ table: 'volume', id: 'data/svc/1', before, after }], 0);
      seen.push(...events.map(({ kind, name, attributes }) => [kind, name, attributes['volume']]));
      before = after;
    };
    cluster.setNode('n3', 'down');
    cluster.advance(2 * VOLUME_WAIT_MS);
    assert.deepEqual(seen, [['service', 'svc', 'data']]);
  });

  it('an attempt elsewhere that never started does not move the data', () => {
    const cluster = database();
    cluster.fate = ({ nodeId }) => (nodeId === 'n3' ? 'run' : 'rejected');
    cluster.setNode('n3', 'down');
    cluster.advance(VOLUME_WAIT_MS + 60_000);
    cluster.setNode('n3', 'ready');
    cluster.advance(60_000);
    assert.deepEqual(places(cluster), ['n3']);
  });

  it('a jump of the clock does not end the wait', () => {
    const cluster = database();
    cluster.setNode('n3', 'down');
    cluster.settle();
    cluster.jump(DAY_MS);
    cluster.advance(VOLUME_WAIT_MS - 1);
    assert.deepEqual(places(cluster), []);
  });

  it('a required volume, and the volume of a slot, is waited for until the affinity is relaxed', () => {
    for (const options of [
      { placement: { volumeAffinity: 'required' } },
      { source: 'data-{{.Task.Slot}}' },
    ] as const) {
      const cluster = database(options);
      cluster.setNode('n3', 'down');
      cluster.advance(30 * DAY_MS);
      assert.match(
        current(cluster).status.error,
        /^no suitable node \(waiting for node host-n3, which has volume data/,
      );
      const { status } = current(cluster);
      assert.partialDeepStrictEqual(status.errorCode, { awaited: { nodeIds: ['n3'] } });
      assert.equal(volumeRemedyOf(status), volumeRemedyOf({ error: status.error }));
      place(cluster, { volumeAffinity: 'preferred' });
      cluster.advance(VOLUME_WAIT_MS);
      assert.deepEqual(places(cluster), ['n1']);
    }
  });

  it('requiring the volume restarts nothing, and holds a task that waits already', () => {
    const running = database();
    const { id } = current(running);
    place(running, { volumeAffinity: 'required' });
    running.advance(60_000);
    assert.equal(current(running).id, id);

    const waiting = database();
    waiting.setNode('n3', 'down');
    waiting.advance(VOLUME_WAIT_MS - 1);
    place(waiting, { volumeAffinity: 'required' });
    waiting.advance(DAY_MS);
    assert.deepEqual(places(waiting), []);
  });

  it('a volume that is not on the node is not waited for', () => {
    const external = database();
    report(external, 'n3', { engineId: '', local: [], other: ['data'] });
    const nfs = database({ volume: { driverOptions: { type: 'nfs', o: 'addr=10.0.0.9', device: ':/a' } } });
    for (const cluster of [external, nfs, database({ volume: { driver: 'ebs' } })]) {
      cluster.setNode('n3', 'down');
      cluster.settle();
      assert.deepEqual([places(cluster), warnings(cluster)], [['n1'], []]);
    }
  });
});

describe('two tasks of a slot never write at once', () => {
  const cases: Record<string, [Options, (cluster: FakeCluster) => void]> = {
    'when the node returns': [{}, returns],
    'when the node of a global service returns': [{ mode: { kind: 'global' } }, returns],
    'in an update': [{}, (cluster) => cluster.updateImage('app:2')],
  };
  function returns(cluster: FakeCluster): void {
    cluster.setNode('n3', 'down');
    cluster.advance(6_000);
    cluster.setNode('n3', 'ready');
  }
  for (const [name, [options, disturb]] of Object.entries(cases)) {
    it(name, () => {
      const cluster = database(options);
      const running = (): Task[] =>
        cluster.tasks().filter(({ nodeId, status }) => nodeId === 'n3' && status.state === 'running');
      const [old] = running();
      cluster.stopsAtOnce = false;
      disturb(cluster);
      cluster.advance(VOLUME_WAIT_MS + 60_000);
      assert.deepEqual(
        running().map(({ id }) => id),
        [old?.id],
      );
      cluster.finishStopping();
      cluster.advance(1_000);
      assert.deepEqual(
        running().map(({ desiredState }) => desiredState),
        ['running'],
      );
    });
  }
});

describe('a change of constraints', () => {
  it('moves the task at once, unless the volume is required', () => {
    for (const volumeAffinity of ['preferred', 'required'] as const) {
      const cluster = database({ placement: { volumeAffinity } });
      place(cluster, { constraints: ['node.hostname==host-n2'] });
      cluster.advance(10_000);
      assert.deepEqual(places(cluster), volumeAffinity === 'preferred' ? ['n2'] : ['n3']);
    }
  });

  it('is not the same as a node that stops meeting them', () => {
    const cluster = database({ placement: { constraints: ['node.labels.out!=yes'] } });
    const node = cluster.node('n3');
    const object = { ...node, spec: { ...node.spec, labels: { out: 'yes' } } };
    cluster.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
    cluster.report(current(cluster), 'rejected');
    cluster.advance(VOLUME_WAIT_MS - 1);
    assert.deepEqual(places(cluster), []);
  });
});

describe('one name', () => {
  it('for several replicas spreads them, and each returns to its own copy', () => {
    const cluster = database();
    cluster.scale(3);
    cluster.advance(60_000);
    assert.deepEqual(places(cluster), ['n3', 'n1', 'n2']);
    const second = cluster.up().find(({ slot }) => slot === 2) as Task;
    assert.match(volumeWarnings(cluster.store, second).join(), /empty volume data; node host-n3 has another/);
    cluster.scale(0);
    cluster.advance(60_000);
    cluster.scale(3);
    cluster.advance(60_000);
    assert.deepEqual(places(cluster), ['n3', 'n1', 'n2']);
  });

  it('for several services keeps them together, also where they have to move', () => {
    const cluster = database();
    cluster.create(specWith({}), 'backup');
    cluster.advance(60_000);
    assert.deepEqual(places(cluster, 'backup'), ['n3']);
    cluster.setNode('n3', 'down');
    cluster.advance(VOLUME_WAIT_MS);
    assert.deepEqual([places(cluster), places(cluster, 'backup')], [['n1'], ['n1']]);
  });

  it('for a service that is constrained elsewhere draws neither to the other', () => {
    const cluster = database();
    cluster.create(specWith({ placement: { constraints: ['node.hostname==host-n2'] } }), 'other');
    cluster.settle();
    cluster.updateImage('app:2');
    cluster.advance(60_000);
    assert.deepEqual([places(cluster), places(cluster, 'other')], [['n3'], ['n2']]);
  });

  it('for a job takes it to where the service has its data now', () => {
    const cluster = database();
    cluster.create(
      specWith({ mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } }),
      'dump',
    );
    const runs = (): string[] =>
      cluster
        .tasks('dump')
        .flatMap(({ desiredState, nodeId }) => (desiredState === 'complete' ? [nodeId] : []));
    cluster.settle();
    assert.deepEqual(runs(), ['n3']);
    place(cluster, { constraints: ['node.hostname==host-n2'] });
    cluster.advance(60_000);
    cluster.updateImage('app:2', 'dump');
    cluster.advance(60_000);
    assert.deepEqual(runs(), ['n2']);
  });
});

describe('volumes that nodes report', () => {
  it('draw a new service to data that was there before it', () => {
    const cluster = new FakeCluster();
    report(cluster, 'n2', listing(['data']));
    cluster.create(specWith({}));
    cluster.settle();
    assert.deepEqual([places(cluster), warnings(cluster)], [['n2'], []]);
  });

  it('show that a volume was removed', () => {
    const cluster = database();
    report(cluster, 'n3', listing([]));
    cluster.updateImage('app:2');
    cluster.advance(60_000);
    assert.deepEqual(warnings(cluster), [
      'starts on an empty volume data; the volume was removed from this node',
    ]);
  });
});

describe('a machine that joins again', () => {
  const required = { placement: { volumeAffinity: 'required' } } as const;
  function afterLeaving(): FakeCluster {
    const cluster = database(required);
    report(cluster, 'n3', listing(['data'], 'engine'));
    cluster.setNode('n3', 'down');
    cluster.advance(60_000);
    return cluster;
  }

  it('is known by its host name or its engine, where it still has the volume', () => {
    for (const [hostname, volumes, expected] of [
      ['host-n3', listing(['data'], 'another'), ['n4']],
      ['renamed', listing(['data'], 'engine'), ['n4']],
      ['host-n3', listing([], 'engine'), []],
      ['stranger', listing(['data'], 'another'), []],
    ] as const) {
      const cluster = afterLeaving();
      cluster.addNode('n4', { description: { hostname, volumes } });
      cluster.settle();
      assert.deepEqual([places(cluster), warnings(cluster)], [expected, []], hostname);
    }
  });

  it('is not confused with a clone that was a member beside it', () => {
    const cluster = database(required);
    cluster.addNode('n4', {
      address: '10.9.9.9',
      description: { hostname: 'host-n3', volumes: listing(['data']) },
    });
    cluster.advance(60_000);
    cluster.setNode('n3', 'down');
    cluster.advance(60_000);
    assert.deepEqual(places(cluster), []);
  });

  it('keeps its data when its former entry is removed', () => {
    const cluster = afterLeaving();
    cluster.scale(0);
    cluster.addNode('n4', { description: { volumes: listing(['data'], 'engine') } });
    cluster.settle();
    assert.equal(removeNode(cluster, 'n3'), null);
    cluster.scale(1);
    cluster.settle();
    assert.deepEqual([places(cluster), warnings(cluster)], [['n4'], []]);
  });

  it('is found after its former entry was removed', () => {
    const cluster = afterLeaving();
    cluster.scale(0);
    removeNode(cluster, 'n3');
    cluster.addNode('n4', { description: { hostname: 'host-n3', volumes: listing(['data']) } });
    cluster.scale(1);
    cluster.settle();
    assert.deepEqual([places(cluster), warnings(cluster)], [['n4'], []]);
  });

  it('is not waited for once the node of a preferred volume is removed, which names the data', () => {
    const cluster = database();
    cluster.setNode('n3', 'down');
    assert.deepEqual(removeNode(cluster, 'n3'), { volumes: [{ name: 'data', services: ['svc'] }] });
    cluster.settle();
    assert.deepEqual(places(cluster), ['n1']);
    assert.match(warnings(cluster).join(), /empty volume data; its data is on host-n3, which was removed/);
    assert.deepEqual(
      [...cluster.store.all('volume')].map(({ id }) => id),
      ['data/svc/1'],
    );
  });
});
