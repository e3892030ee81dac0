/** The policies of top-level volumes: what they imply, and what is refused. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assertRoundTrip } from '../../support/export-round-trip.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const DB = 'db: { image: db, volumes: [data:/data] }';
const db = (deploy: string): string => `db: { image: db, volumes: [data:/data], deploy: { ${deploy} } }`;
const stack = (volume: string, services = DB) =>
  load(`services: { ${services} }\nvolumes: { data: { ${volume} } }`, { stack: 'shop' });
const BACKUP = 'x-backup: { to: offsite }';
const SINGLE = 'driver: rclone, x-single-writer: true';
const FAILOVER = 'x-copies: { failover: { after: 2m, max_loss: 15m } }';

test('backups and copies require the volume, and a manual failover fences nothing', () => {
  const plan = stack(`external: true, ${BACKUP}, x-copies: { failover: manual }, x-capture: { mode: stop }`);
  const [{ volumePolicies, task } = assert.fail()] = plan.services;
  assert.deepEqual(volumePolicies, [
    {
      source: 'data',
      backup: { to: 'offsite' },
      copies: { count: 1, everyMs: 300_000 },
      capture: { mode: 'stop', maxPauseMs: 10_000 },
    },
  ]);
  assert.deepEqual(
    [task.placement.volumeAffinity, task.whenCutOff, plan.warnings],
    ['required', undefined, []],
  );
  assertRoundTrip(plan);
});

test('automatic failover fences every writer, and no reader', () => {
  const plan = stack(
    FAILOVER,
    `${DB}, reader: { image: a, volumes: [data:/d:ro] }, sharer: { image: a, volumes_from: [db] }`,
  );
  assert.deepEqual(
    plan.services.map(({ task }) => task.whenCutOff),
    ['stop', undefined, 'stop'],
  );
  assertRoundTrip(plan);
});

test('replicas with a volume each have a single writer', () => {
  const [spec] = stack(`${SINGLE}, name: "d-{{.Task.Slot}}"`, db('replicas: 3')).services;
  assert.deepEqual([spec?.task.whenCutOff, spec?.task.placement.volumeAffinity], ['stop', undefined]);
});

test('a mistyped or misplaced key, and the volume of an inactive profile, get a warning', () => {
  const warning = (volume: string, services?: string): string =>
    stack(volume, services).warnings[0]?.message ?? '';
  assert.equal(warning('x-backups: { to: a }'), 'ignored; did you mean x-backup of the top-level volume?');
  assert.equal(
    warning('', `db: { image: db, ${BACKUP} }`),
    'ignored here; write x-backup of the top-level volume',
  );
  assert.match(
    warning(BACKUP, 'a: { image: a }, b: { image: b, profiles: [p], volumes: [data:/d] }'),
    /not deployed/,
  );
});

const BIND = 'driver_opts: { type: none, o: bind, device: /srv }';

test('a volume that binds a directory can have backups', () => {
  assert.doesNotThrow(() => stack(`${BIND}, ${BACKUP}`));
});

const refused: [error: RegExp, volume: string, services?: string][] = [
  [/:2.*x-backup needs the name of a backup target/, 'x-backup: { to: "", schedule: "@daily" }'],
  [/true, false, or a policy/, 'x-backup: offsite'],
  [/name a path inside the volume/, 'x-backup: { exclude: [a/../../b] }'],
  [/name a path inside the volume/, 'x-backup: { exclude: ["!a"] }'],
  [/nothing to back up/, 'x-backup: { exclude: ["./"] }'],
  [/nothing to back up/, 'x-backup: { exclude: ["**/*"] }'],
  [/:2.*x-backup: .*hour/, 'x-backup: { to: a, schedule: "0 25 * * *" }'],
  [/did you mean Europe\/Paris/, 'x-backup: { to: a, schedule: "@daily", time_zone: Paris }'],
  [/from 1 to 500 backups, not 0/, 'x-backup: { to: a, keep: { last: 0 } }'],
  [/unknown key "volumes.data.x-backup.keep.dayly"/, 'x-backup: { to: a, keep: { dayly: 3 } }'],
  [/at most 5 copies/, 'x-copies: { count: 6 }'],
  [/interval must be from 1s/, 'x-copies: { every: 0s }'],
  [/must be manual, or a rule/, 'x-copies: { failover: auto }'],
  [/needs both/, 'x-copies: { failover: { after: 1m } }'],
  [/must exceed the interval/, 'x-copies: { failover: { after: 1m, max_loss: 5m } }'],
  [/longest pause/, 'x-capture: { max_pause: 1h }'],
  [
    /no post-backup hook can follow/,
    'x-capture: { mode: stop }',
    'db: { image: db, volumes: [data:/data], x-hooks: { post_backup: { sleep: 1s } } }',
  ],
  [/has a driver or device/, `driver: rclone, ${BACKUP}`],
  [/only plain local volumes/, `driver_opts: { type: ext4, device: /dev/sdb }, ${BACKUP}`],
  [/binds a directory of its node/, `${BIND}, x-copies: {}`],
  [/another name on each node/, `name: "d-{{.Node.ID}}", ${BACKUP}`],
  [/volumes.data: no service mounts it/, BACKUP, 'db: { image: db }'],
  [/another declaration of shop_data/, `${BACKUP} }, other: { name: shop_data, x-backup: { to: b }`],
  [/x-volume-affinity: must be required/, BACKUP, db('x-volume-affinity: preferred')],
  [/x-when-cut-off: .*automatic failover needs/, FAILOVER, db('x-when-cut-off: keep')],
  [/no node could take a copy over/, FAILOVER, db('mode: global')],
  [/2 replicas would write it/, SINGLE, db('replicas: 2')],
  [/4 replicas would write it/, SINGLE, db('x-autoscale: { max: 4, memory: 1G }')],
  [/every task of a global service/, SINGLE, db('mode: global')],
  [/a job cannot be its writer/, SINGLE, db('mode: replicated-job')],
  [/db and web would write it/, SINGLE, `${DB}, web: { image: a, volumes: [data:/d] }`],
  [/db and sharer would write it/, SINGLE, `${DB}, sharer: { image: a, volumes_from: [db] }`],
];
for (const [error, volume, services] of refused)
  test(`refused: ${error.source}`, () => assert.throws(() => stack(volume, services), error));
