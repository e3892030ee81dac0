/** What decides whether a command's build keeps the stack's earlier image. */
import assert from 'node:assert/strict';
import { chmodSync, mkdtempSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { BuilderReport, readPrefixes } from '../../../src/builds/context-use.ts';
import { contextKey, digestInputs } from '../../../src/builds/inputs.ts';
import { inBuildOrder } from '../../../src/projects/build-order.ts';
import { keptImage, naming } from '../../../src/manager/controllers/images/names.ts';
import { listImages, registration } from '../../../src/manager/controllers/images/records.ts';
import { clusterReference } from '../../../src/model/images/reference.ts';
import { STACK_LABEL } from '../../../src/model/objects.ts';
import { aService, aServiceSpec, aTaskSpec } from '../../support/fixtures/builders.ts';
import { applyAll, makeCluster, makeNode, makeStore, NOW_MS } from '../../support/fixtures/planner.ts';
import { writeFiles } from '../../support/fixtures/project-ways.ts';
import { load } from '../../support/fixtures/stack-files.ts';

const root = mkdtempSync(join(tmpdir(), 'swarmd-inputs-'));
after(() => rmSync(root, { recursive: true }));
const digest = (digit: number): string => `sha256:${String(digit).repeat(64)}`;
const FILES = { Dockerfile: 'FROM base\nCOPY app /app\n# end', '.dockerignore': '**/*.md', 'app/a': '1' };
const [RECIPE] = inBuildOrder(load('services: {web: {build: .}}').builds).values();

/** Each call has a new directory. By default the engine has pulled the base image. */
function inputs(files = {}, { recipe = {}, output = '', edit = (_context: string) => {}, ...more } = {}) {
  const context = mkdtempSync(join(root, 'release-'));
  writeFiles(context, { ...FILES, ...files });
  edit(context);
  const report = new BuilderReport();
  for (const character of output) report.write(character);
  return digestInputs({
    recipe: { ...RECIPE, context, ...recipe },
    platform: 'linux/amd64',
    startedAt: Infinity,
    report,
    inspect: async () => ({ Id: digest(1), RepoDigests: [`base@${digest(2)}`] }),
    ...more,
  });
}
const pruned = (digit: number) => ({
  inspect: async () => null,
  output: `#4 [1/2] FROM docker.io/library/base:latest@${digest(digit)}\n`,
});

test('the inputs are the same in another directory, beside unread files, and without the local base image', async () => {
  const first = (await inputs()) ?? assert.fail();
  assert.equal(await inputs({ 'app/b.md': '', 'app.log': '', 'data/1': '' }), first);
  assert.equal(await inputs({}, pruned(2)), first);
});

test("a change that BuildKit's copy of the context would miss gives another key, and an ordinary edit does not", async () => {
  const context = mkdtempSync(join(root, 'key-'));
  const key = async () => (await contextKey({ ...RECIPE, context })) ?? assert.fail();
  const backdated = (name: string, text: string) => {
    writeFiles(context, { [name]: text });
    utimesSync(join(context, name), 1, 1);
    return key();
  };
  const edited = (text: string) => {
    for (const [name, content] of Object.entries({ ...FILES, 'app/a': text }))
      writeFileSync(join(context, name), content);
    return key();
  };
  writeFiles(context, FILES);
  const keys = [await edited('1')];
  assert.equal(await edited('2'), keys[0]);
  chmodSync(join(context, 'app'), 0o777);
  keys.push(await key(), await backdated('app/a', '1'), await backdated('app/a', '2'));
  for (const end of '12') keys.push(await backdated('Dockerfile', FILES.Dockerfile + end));
  assert.equal(new Set(keys).size, keys.length);
});

test('a file, a mode, a linked file, a setting or a base image gives other inputs', async () => {
  const edit = (context: string) => symlinkSync('../other', join(context, 'app/link'));
  const extra = (text: string) => {
    writeFiles(join(root, text), { a: text });
    return { recipe: { additionalContexts: { extra: join(root, text) } } };
  };
  const all = await Promise.all([
    inputs(),
    inputs({ 'app/a': '2' }),
    inputs({ 'app/b': '' }),
    inputs({ Dockerfile: 'FROM base\nCOPY app /srv' }),
    inputs({}, { edit: (context) => chmodSync(join(context, 'app/a'), 0o755) }),
    ...['1', '2'].flatMap((other) => [inputs({ other }, { edit }), inputs({}, extra(other))]),
    ...[{ args: { A: '1' } }, { labels: { A: '1' } }, { target: 'a' }].map((recipe) =>
      inputs({}, { recipe }),
    ),
    inputs({}, { platform: 'linux/arm64' }),
    inputs({}, { inspect: async () => ({ Id: digest(3) }) }),
    inputs({}, pruned(4)),
  ]);
  assert.equal(new Set([...all, undefined]).size, all.length + 1);
});

test('there are no inputs after an edit during the build, with ONBUILD steps, or with a URL', async () => {
  for (const settings of [
    { startedAt: 0 },
    { output: '#5 [2/2] ONBUILD COPY . .\n' },
    { output: '#5 [web 2/1] COPY . .\n' },
    { output: '# Executing 1 build trigger\n' },
    { recipe: { additionalContexts: { a: 'https://git.example/a.git' } } },
  ])
    assert.equal(await inputs({}, settings), undefined, JSON.stringify(settings));
});

test('a Dockerfile reads what it names, and in doubt everything', () => {
  for (const [text, expected] of [
    ['copy --chown=1 ./a/ /b \\\n # note\n ../c /d\n# end\n', ['a/', 'b/', 'c/']],
    ['COPY package*.json src/[ab] ./', ['package', 'src/']],
    ['COPY --from=build a b\nRUN --mount=type=cache,target=/a true', []],
    ['# syntax=docker/dockerfile:1\nADD a.tar /', ['a.tar/']],
    ...['COPY . .', 'COPY a/$B .', 'COPY ["a b", "c"]', 'RUN --mount=target=. true'].map((one) => [
      one,
      [''],
    ]),
    ...[
      'ADD https://a.example/b /',
      'ADD $URL /',
      '# syntax=other/frontend',
      '# escape=`',
      'FROM a:${B%.*}',
    ].map((one) => [one, null]),
  ])
    assert.deepEqual(readPrefixes(text, {}), expected, text);
});

test("only the stack's latest or running image is kept, and no view shows its inputs", () => {
  const container = { ...aTaskSpec().container, image: clusterReference('app', digest(1)) };
  const spec = aServiceSpec('shop_web', {
    labels: { [STACK_LABEL]: 'shop' },
    task: aTaskSpec({ container }),
  });
  const view = makeStore({
    nodes: [makeNode('m1')],
    services: [aService('web', { spec })],
    clusters: [{ ...makeCluster(), featureLevel: 10 }],
  });
  const build = (digit: number, inputs: string): void => {
    applyAll(view, registration(view, 'm1', { digest: digest(digit), name: 'app:latest' }, NOW_MS, false));
    const images = new Map([['app:latest', digest(digit)]]);
    applyAll(view, naming(view, { stack: 'shop', images, takes: 'unused', inputs }, NOW_MS));
  };
  const kept = (inputs: string, stack = 'shop') => keptImage(view, { stack, name: 'app', inputs });
  for (const [index, inputs] of ['a', 'b', 'c'].entries()) build(index + 1, inputs);
  assert.deepEqual([kept('a'), kept('b'), kept('c'), kept('c', 'other')], [digest(1), null, digest(3), null]);
  // As after `--no-cache`.
  build(4, 'a');
  assert.equal(kept('a'), digest(4));
  assert.doesNotMatch(JSON.stringify(listImages(view)), /inputs/);
});
