/** What `up` prints for an ordinary project. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Files, startSite } from '../../support/fixtures/project-ways.ts';

function shop(version: string, web: object = {}): Files {
  const services = {
    web: {
      build: './web',
      environment: { VERSION: version },
      volumes: ['./static:/static', './app.conf:/app.conf:ro'],
      depends_on: ['db'],
      'x-routes': [{ url: 'http://shop.test', port: 80 }],
      ...web,
    },
    db: { image: 'postgres:17', volumes: ['data:/var/lib/postgresql/data'] },
  };
  return {
    'compose.yaml': JSON.stringify({ services, volumes: { data: {} } }),
    'web/Dockerfile': `FROM scratch\n# source:${version}`,
    'static/index.html': 'hello',
    'app.conf': version,
  };
}

for (const [way, copied] of [
  ['node', 'read-only files'],
  ['laptop', 'app.conf'],
] as const)
  test(`the first, a repeated and an edited up on a ${way} print no note and no warning`, async () => {
    await using site = await startSite();
    for (const version of ['a', 'a', 'b']) await site.deploy(way, shop(version));
    for (const { stderr } of site.outputs) assert.doesNotMatch(stderr, /^(note|warning):/m);
    const [first, repeated, edited] = site.outputs.map(({ stdout }) => stdout);
    assert.ok(first.includes(`+ copy of ${copied}\n`), first);
    assert.match(repeated, /^Stack shop is up to date$/m);
    assert.ok(edited.includes(`~ copy of ${copied}\n~ service shop_web\n`), edited);
    assert.match(edited, /environment\.VERSION: a -> b\n +image: shop-web:latest@\S+ -> shop-web:/);
    assert.doesNotMatch(first + edited, /secret|swarmd\./);
  });

test('a diff shows a label of swarmd only if the file sets it', async () => {
  await using site = await startSite();
  const diffOf = async (web: object): Promise<string> => {
    await site.deploy('node', shop('a', web));
    return site.outputs.at(-1).stdout;
  };
  await diffOf({ 'x-routes': undefined, restart: 'always', volumes: [] });
  const edited = await diffOf({ expose: [81] });
  assert.match(edited, /^ +expose: \(not set\) -> 81/m);
  assert.doesNotMatch(edited, /swarmd\.|directories/);
  const deploy = { labels: { 'swarmd.slow-start': 'false' } };
  assert.match(await diffOf({ expose: [81], deploy }), /swarmd\.slow-start: true -> false/);
});

test('without a wait, up says how to check that edits reached a written directory', async () => {
  await using site = await startSite();
  for (const text of ['a', 'b']) await site.deploy('laptop', { ...shop('a'), 'static/index.html': text });
  assert.match(site.outputs[1].stderr, /^note: your edits .* swarmd -H \S+ stack ps --no-trunc shop$/m);
});
