/** Edits of a compose file that would part a service from its data. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterReference, UNKNOWN_DIGEST } from '../../../src/model/images/reference.ts';
import { mountDigest } from '../../../src/model/volumes/mount-digest.ts';
import { dataRisks } from '../../../src/projects/data-risks.ts';
import { dataOf } from '../../../src/projects/risk-facts.ts';
import { useOf } from '../../../src/model/volumes/data-use.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const ANONYMOUS = `swarmd-anonymous-iddb-1-${mountDigest('/own')}`;
const DB = 'db: {image: pg:1, volumes: [data:/data]}';
const DUMP = 'dump: {image: tar, volumes: [data:/in]}';

const specsOf = (services: string) =>
  load(`services: {${services}}\nvolumes: {data: {}, rows: {}}`, { stack: 'shop', isProject: true }).services;

/** The first finding, after `refused:` or `warned:`. The deployed images were shared through the cluster. */
function verdict(
  before: string,
  after: string,
  { databases = ['shop_data'], held = [], directories = [], isDown = false, ...more } = {},
) {
  const deployed = (isDown ? [] : specsOf(before)).map((spec) => {
    const container = {
      ...spec.task.container,
      image: clusterReference(spec.task.container.image, UNKNOWN_DIGEST),
    };
    return { ...spec, task: { ...spec.task, container } };
  });
  const volumes = ['shop_data', ...held].map((name) => ({ name }));
  const { errors, warnings } = dataRisks({
    stack: 'shop',
    services: specsOf(after),
    inactive: [],
    deployed,
    ids: new Map(deployed.map(({ name }) => [name, name.replace('shop_', 'id')])),
    inventory: {
      shared: [],
      directories,
      nodes: [{ volumes, databases }],
      records: [{ name: 'shop_data', service: 'shop_db' }],
      formerUses: specsOf(before).flatMap((spec) =>
        dataOf([spec]).map((name) => ({ service: spec.name, name, use: useOf(spec, name) })),
      ),
    } as never,
    isVacant: () => true,
    chosen: specsOf(after).map(({ name }) => name),
    renewed: [],
    prunes: false,
    built: [],
    ...more,
  });
  return [...errors.map((one) => `refused: ${one}`), ...warnings.map((one) => `warned: ${one}`)].join('\n');
}

for (const isDown of [false, true])
  test(`a database keeps its volume at its path${isDown ? ' after down' : ''}`, () => {
    const after = (keys: string): string => verdict(DB, `db: {${keys}}`, { isDown });
    const lost = /^refused: shop_db would no longer have volume shop_data at \/data\..*$/;
    for (const volumes of ['', 'data:/date', '/data', 'rows:/other'])
      assert.match(after(`image: pg:1, volumes: [${volumes}]`), lost, volumes);
    for (const volumes of ['/srv/pg:/data', 'rows:/data, /srv/dumps:/dumps'])
      assert.match(
        verdict(DB, `db: {image: pg:1, volumes: [${volumes}]}`, {
          isDown,
          isVacant: (path) => path === '/srv/pg',
        }),
        /^refused: shop_db would start on a new .*shop_data.*$/,
      );
    assert.match(after('image: pg:2, volumes: [data:/new]'), /^warned/);
    assert.equal(after('image: pg:1, volumes: [data://data/]'), '');
    assert.equal(after('image: proxy'), '');
    assert.equal(after('image: pg:1, deploy: {placement: {x-volume-affinity: preferred}}'), '');
  });

for (const isDown of [false, true])
  test(`so it does under a new name${isDown ? ' after down' : ''}`, () => {
    const after = (keys: string): string => verdict(DB, `pg: {image: pg:1, ${keys}}`, { isDown });
    const lost = 'shop_pg would not have volume shop_data at /data, as shop_db had';
    assert.match(after('volumes: [data:/date]'), new RegExp(`^refused: ${lost}.*if /date is right`));
    assert.match(after('command: pg -c x=1, volumes: [data:/date]'), /^refused/);
    assert.match(after(''), new RegExp(`^warned: ${lost}.*$`));
    assert.equal(after('volumes: [data:/data]'), '');
    for (const job of ['command: backup, volumes: [data:/source]', 'command: pg_dump'])
      assert.equal(after(job), '');
    assert.equal(
      verdict(DB, 'pg: {image: pg:1, volumes: [data:/data]}, test: {image: pg:1}', { isDown }),
      '',
    );
  });

for (const isDown of [false, true])
  test(`a new path with another image gets a warning${isDown ? ' after down' : ''}`, () => {
    const web = 'web: {image: web}';
    const after = (service: string, more = {}): string =>
      verdict(`${DB}, ${web}`, `${service}, ${web}`, { isDown, ...more });
    const moved = 'image: gis, volumes: [data:/date]';
    assert.match(
      after(`db: {${moved}}`),
      /^warned: shop_db would no longer have volume shop_data at \/data.*$/,
    );
    assert.match(after(`pg: {${moved}}`), /^warned: shop_pg would not have volume shop_data at \/data.*$/);
    assert.match(verdict(DB, `pg: {${moved}}`, { isDown, prunes: true }), /^warned/);
    assert.equal(after(`pg: {${moved}}`, { databases: [] }), '');
    assert.equal(after(`pg: {image: gis, volumes: [data:/data]}, ${DUMP}`), '');
    assert.equal(after('cache: {image: redis}'), '');
    assert.equal(after('dump: {image: tar, command: tar c /in, volumes: [data:/in]}'), '');
    assert.equal(after(`${DB}, ${DUMP}`), '');
  });

for (const isDown of [false, true])
  test(`neither a tmpfs nor another subpath takes the place of a database${isDown ? ' after down' : ''}`, () => {
    const db = (subpath: string, keys = ''): string =>
      `db: {image: pg:1, volumes: [{type: volume, source: data, target: /data, volume: {subpath: ${subpath}}}], ${keys}}`;
    const after = (before: string, next: string): string => verdict(before, next, { isDown });
    const empty = 'deploy: {placement: {x-volume-affinity: preferred}}';
    assert.match(
      after(DB, 'db: {image: pg:1, tmpfs: [/data]}'),
      /^refused: shop_db would no longer have volume shop_data at \/data\..*preferred.*$/,
    );
    const shifted =
      /^refused: shop_db would get another subpath of volume shop_data at \/data\..*preferred.*$/;
    assert.match(after(DB, db('pg')), shifted);
    assert.match(after(db('pg'), DB), shifted);
    assert.match(after(db('pg'), db('gp')), shifted);
    assert.match(after(DB, db('pg').replace('db:', 'pg:')), /^refused: shop_pg would get another subpath/);
    assert.match(after(DB, db('pg', 'environment: [PGDATA=/data/18]')), /^warned/);
    assert.equal(after(db('pg'), db('./pg/', 'tmpfs: [/tmp]')), '');
    assert.equal(after(DB, db('pg', empty)), '');
    assert.equal(after(DB, `db: {image: pg:1, tmpfs: [/data], ${empty}}`), '');
  });

for (const isDown of [false, true])
  test(`other data that leaves its path gets a warning${isDown ? ' after down' : ''}`, () => {
    const redis = (mount: string, keys = ''): string => `db: {image: redis, volumes: [${mount}], ${keys}}`;
    const after = (before: string, next: string, more = {}): string =>
      verdict(before, next, { isDown, databases: [], isVacant: () => false, ...more });
    const [named, bound] = [redis('data:/data'), redis('/srv/redis:/data')];
    const lost = /^warned: shop_db would no longer have (volume shop_data|\/srv\/redis) at \/data\..*$/;
    assert.match(after(named, redis('data:/date')), lost);
    assert.match(after(`${named}, ${DUMP}`, `${redis('data:/date')}, ${DUMP}`), lost);
    assert.match(after(bound, redis('/srv/redis:/date')), lost);
    assert.match(after(bound, redis('')), lost);
    assert.equal(after(bound, redis(''), { isVacant: () => true }), '');
    assert.equal(after(named, redis('data:/new', 'command: --dir /new')), '');
    assert.equal(after(`${named}, ${DUMP}`, `${redis('')}, ${DUMP}`), '');
    assert.equal(after(redis('/var/run/docker.sock:/s, /srv/conf:/conf:ro'), redis('')), '');
  });

test('the correction of such a path gets none', () => {
  const corrected = 'db: {image: pg:1, volumes: [data:/own]}';
  assert.equal(verdict(DB, corrected, { held: [ANONYMOUS], databases: [] }), '');
});

test('a second file may add a service that has the running database at another path', () => {
  assert.equal(verdict(DB, DUMP), '');
});

test('a mistyped path is refused beside another edit, and may be corrected', () => {
  const db = (variables: string, path: string): string =>
    `db: {image: pg:1, environment: [${variables}], volumes: [data:${path}]}`;
  assert.match(verdict(DB, db('TZ=UTC, URL=pg://db/shop, KEY_FILE=/run/secrets/key', '/date')), /^refused/);
  assert.match(verdict(db('KEY=/pg/key', '/pg/data'), db('KEY=/pg/key', '/pg')), /^refused/);
  assert.match(verdict(db('PGDATA=/pg', '/pg'), DB), /^warned/);
  assert.match(verdict(DB, 'db: {image: other, volumes: [rows:/new]}', { isDown: true }), /^refused/);
  const own = { held: [ANONYMOUS], databases: ['shop_data', ANONYMOUS] };
  assert.equal(verdict(DB, 'db: {image: pg:1, volumes: [data:/own]}', own), '');
});

test('a database keeps its bind, and its volume beside a reader', () => {
  const bound = 'db: {image: pg:1, volumes: [/srv/pg:/data]}';
  assert.match(verdict(bound, 'db: {image: pg:1}', { databases: ['/srv/pg'] }), /^refused/);
  const beside = (keys: string): string =>
    `db: {image: pg:1, volumes: [/srv/pg/data:/data]}, dump: {image: tar, ${keys}}`;
  assert.match(verdict(beside('volumes: [/srv/pg:/in]'), beside(''), { databases: ['/srv/pg'] }), /^warned/);
  assert.match(
    verdict(DB, 'db: {image: pg:1, volumes: [/srv/logs:/logs]}', { isVacant: () => false }),
    /^refused/,
  );
  const app = 'web: {image: web, volumes: [/srv:/app]}';
  assert.match(
    verdict(`${bound}, ${app}`, `db: {image: pg:1}, ${app}`, { databases: ['/srv/pg'] }),
    /^refused/,
  );
  const reader = 'dump: {image: tar, volumes: [data:/in:ro]}';
  assert.match(verdict(`${DB}, ${reader}`, `db: {image: pg:1}, ${reader}`), /^refused/);
});

test('after down, a directory of the project is known by its record, also from another machine', () => {
  const directory = { name: 'shop_data', path: '/srv/shop/data' };
  const known = { isDown: true, databases: [directory.path], directories: [{ directory, hasMoved: true }] };
  assert.match(
    verdict(DB, 'db: {image: pg:1, volumes: [data:/date]}', known),
    /^refused: .*\/srv\/shop\/data/,
  );
});

test('a service that the command does not deploy, or whose data was migrated, is not refused', () => {
  assert.equal(verdict(DB, 'db: {image: pg:1}', { chosen: [] }), '');
  const migrated = { held: ['shop_rows'], databases: ['shop_data', 'shop_rows'] };
  assert.match(verdict(DB, 'db: {image: pg:2, volumes: [rows:/new]}', migrated), /^warned/);
  const copied = 'db: {image: pg:1, environment: [PGDATA=/pg], volumes: [/srv/pg:/pg]}';
  assert.match(verdict(DB, copied, { isVacant: () => false }), /^warned/);
});

test('its path changes with a new version or setting, or in two steps', () => {
  for (const keys of [
    'image: pg:2',
    `image: pg:1@sha256:${'a'.repeat(64)}`,
    'image: pg:1, environment: [PGDATA=/new]',
  ])
    assert.match(verdict(DB, `db: {${keys}, volumes: [data:/new]}`), /^warned/);
  assert.match(verdict(DB, 'db: {image: pg:1, volumes: [data:/new]}', { built: ['pg:1'] }), /^warned/);
  const both = 'db: {image: pg:1, volumes: [data:/data, data:/new]}';
  assert.deepEqual([verdict(DB, both), verdict(both, 'db: {image: pg:1, volumes: [data:/new]}')], ['', '']);
});

test('another volume, or one that another service keeps, may be taken away', () => {
  assert.match(verdict(DB, 'db: {image: pg:1}', { databases: [] }), /^warned/);
  assert.match(verdict(DB, 'db: {image: pg:1, volumes: [data:/new]}', { databases: [] }), /^warned/);
  assert.match(verdict(`${DB}, ${DUMP}`, `${DB}, dump: {image: tar}`), /^warned/);
});

for (const isDown of [false, true])
  test(`a service that is renamed together with its volume is noticed${isDown ? ' after down' : ''}`, () => {
    assert.match(
      verdict(DB, 'pg: {image: pg:1, volumes: [rows:/data]}', { isDown }),
      /^warned: shop_pg would start on a new volume shop_rows.*"name: shop_data"$/,
    );
  });

test('anonymous volumes are not left behind in silence', () => {
  for (const [after, text] of [
    ['pg: {image: pg:1, volumes: [data:/data]}', 'shop_pg would not get the anonymous volumes of shop_db'],
    ['db: {image: pg:1, volumes: [data:/data, rows:/own]}', `the earlier data is in volume ${ANONYMOUS}`],
  ] as const) {
    assert.match(verdict(DB, after, { held: [ANONYMOUS] }), new RegExp(`^warned: .*${text}`));
    assert.match(
      verdict(DB, after, { held: [ANONYMOUS], databases: [ANONYMOUS] }),
      new RegExp(`^refused: .*${text}`),
    );
  }
  assert.equal(
    verdict(DB, 'db: {image: pg:2, volumes: [data:/data, rows:/more]}', { held: [ANONYMOUS] }),
    '',
  );
  const server = { held: [ANONYMOUS], databases: [ANONYMOUS] };
  for (const prunes of [false, true])
    assert.match(
      verdict('db: {image: pg:1}', 'pg: {image: pg:1}', { ...server, prunes }),
      prunes ? /^refused/ : /^warned/,
    );
  assert.match(
    verdict('db: {image: pg:1}', 'pg: {image: pg:1}', { ...server, prunes: true, chosen: [] }),
    /^refused/,
  );
  assert.match(
    verdict('db: {image: pg:1}', 'web: {image: web}', { ...server, prunes: true }),
    /^warned: shop_db is removed/,
  );
  const covered = 'image: pg:1, volumes: [data:/own]';
  assert.equal(verdict('db: {image: pg:1}', `db: {${covered}}`, { ...server, renewed: ['shop_db'] }), '');
  assert.equal(verdict(`db: {${covered}}`, `pg: {${covered}}`, server), '');
});

test('a server is known by its command whatever its image, and a subcommand is another program', () => {
  const renamed = (image: string, before: string, after: string): string =>
    verdict(
      `db: {image: ${image}, command: [${before}], volumes: [data:/data]}`,
      `pg: {image: ${image}, command: [${after}], volumes: [data:/date]}`,
    );
  assert.match(renamed('postgis', 'postgres', 'postgres, -c, x=1'), /^refused/);
  assert.equal(renamed('shop', 'shop, serve', 'shop, backup'), '');
  assert.match(renamed('shop', 'shop, serve', 'shop, serve, --debug'), /^refused/);
});

test('a database does not lose one of two subpaths of its volume', () => {
  const mount = (target: string, subpath: string) =>
    `{type: volume, source: data, target: ${target}, volume: {subpath: ${subpath}}}`;
  const db = (mounts: string, keys = '') => `db: {image: pg:1, volumes: [${mounts}], ${keys}}`;
  const before = db(`${mount('/data', 'pg')}, ${mount('/logs', 'logs')}`);
  for (const keys of ['tmpfs: [/data]', ''])
    assert.match(
      verdict(before, db(mount('/logs', 'logs'), keys)),
      /no longer have volume shop_data at \/data/,
    );
});

test('a database does not get a subpath at one of two paths of its volume', () => {
  const db = (first: string) => `db: {image: pg:1, volumes: [${first}, "data:/copy"]}`;
  const moved = '{type: volume, source: data, target: /data, volume: {subpath: v2}}';
  assert.match(verdict(db('"data:/data"'), db(moved)), /^refused/);
});
