/** The editor's worker, as it is bundled and without Node's globals, against the loaders in Node. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import * as posix from 'node:path/posix';
import { describe, it } from 'node:test';
import * as zlib from 'node:zlib';
import { runInNewContext } from 'node:vm';
import {
  NOT_KEPT,
  type Draft,
  withFilesAt,
  withFilled,
} from '../../../../src/dashboard/browser/pages/deploy/editor/draft.ts';
import { createHash } from '../../../../src/dashboard/browser/pages/deploy/loader/node/crypto.ts';
import path from 'path-browserify';
import { problemsIn } from '../../../../src/dashboard/browser/pages/deploy/loader/problems.ts';
import { checkDraft } from '../../../../src/dashboard/browser/pages/deploy/loader/project.ts';
import { bundleLoader } from '../../../../tools/dashboard/bundle.ts';
import { Calls, type Message } from '../../../../src/dashboard/browser/pages/deploy/loader/calls.ts';
import { planDraft } from '../../../../src/dashboard/browser/pages/deploy/loader/plan.ts';
import { crc32 } from '../../../../src/dashboard/browser/pages/deploy/loader/node/zlib.ts';
import { restoredDraft, storedDraft } from '../../../../src/dashboard/browser/pages/deploy/editor/stored.ts';
import { EditedCluster, file, project } from './edited-cluster.ts';

const placesIn = async (text: string, more: Partial<Draft> = {}): Promise<string[]> =>
  (await checkDraft({ project: project(text, more) })).problems.map(({ level, line }) => `${level} ${line}`);
const binding = (bind: string): string => `services:\n  web:\n    image: a\n    volumes: ["${bind}"]`;

const COMPOSE = `include: [parts/../parts/db.yml]
services:
  web:
    image: web:\${TAG}
    env_file: web.env
    secrets: [pw, key]
    configs: [site]
    deploy: {placement: {constraints: ["node.hostname=~^h[0-9]"]}}
secrets: {pw: {environment: PW}, key: {file: keys/key}}
configs: {site: {content: "grüß {{ .Service.Name }}", template_driver: golang}}`;
const INPUTS = {
  variables: { TAG: '7', PW: 'hunter2' },
  attachments: [
    file('parts/db.yml', 'services: {db: {image: db}}'),
    file('web.env', 'A=b'),
    file('keys/key', 'k3y\n'),
  ],
};
const KUBERNETES = `apiVersion: v1
kind: Secret
metadata: {name: pw}
data: {pw: aHVudGVyMg==}
---
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  containers: [{name: web, image: web, envFrom: [{secretRef: {name: pw}}]}]`;
const MARATHON = JSON.stringify({
  id: `/${'long-name/'.repeat(9)}web`,
  container: { docker: { image: 'web' } },
});

describe('the worker', () => {
  it('plans each format as Node does, without eval', async () => {
    const { reader } = new EditedCluster();
    let receive = (_event: unknown): void => {};
    const worker = new Calls(
      (data) => receive({ data }),
      (method, params) => reader.call(method as never, params as never),
    );
    const globals = {
      ...{ AbortController, TextDecoder, TextEncoder, URL, atob, crypto, performance, structuredClone },
      addEventListener: (_type: string, listener: typeof receive) => (receive = listener),
      postMessage: (message: Message) => worker.receive(structuredClone(message)),
    };
    const code = (await bundleLoader()).code.replaceAll('import.meta.url', '""');
    runInNewContext(code, globals, { contextCodeGeneration: { strings: false } });
    const bound = project(binding('./site:/site'), { attachments: [file('site/a/index.html', 'grüß')] });
    const formats: string[] = [];
    for (const one of [project(COMPOSE, INPUTS), bound, project(KUBERNETES), project(MARATHON)]) {
      const planned = await worker.call('plan', { project: one, prune: false, updatesImages: false });
      assert.deepEqual(planned, await planDraft(one, reader));
      formats.push((await checkDraft({ project: one })).format);
    }
    assert.deepEqual(formats, ['compose', 'compose', 'kubernetes', 'marathon']);
  });

  it("has Node's paths and hashes", () => {
    for (const one of [
      '',
      '.',
      './',
      '/',
      '/a',
      'a',
      'a/',
      '/a/b/',
      '/a/../..',
      '../../a',
      'a/../../b/',
      'a/./b/..',
    ]) {
      assert.equal(path.normalize(one), posix.normalize(one), one);
      assert.equal(path.dirname(one), posix.dirname(one), one);
      assert.equal(path.join('/x', one), posix.join('/x', one), one);
    }
    for (let length = 0; length < 200; length++) {
      const text = `${'a'.repeat(length)}é`;
      assert.equal(createHash('sha256').update(text).digest('hex'), hash('sha256', text));
      assert.equal(crc32(text), zlib.crc32(text));
    }
  });
});

describe('a check', () => {
  it('names what the files ask for, and which of it is no secret', async () => {
    const { variables, files, plain } = await checkDraft({ project: project(COMPOSE, INPUTS) });
    assert.deepEqual(variables.toSorted(), ['PW', 'TAG']);
    assert.deepEqual(files.toSorted(), ['keys/key', 'parts/db.yml', 'web.env']);
    assert.deepEqual(plain, { variables: ['TAG'], files: ['web.env'] });
  });

  it('refuses at its line what needs a directory, and a secret that was not kept', async () => {
    assert.deepEqual(await placesIn('services:\n  web:\n    build: .', { meaning: 'swarm' }), ['error 3']);
    assert.deepEqual(await placesIn('services:\n  web:\n    image: a\n    build: .'), ['warning 4']);
    assert.deepEqual(
      await placesIn('services:\n  web:\n    image: a\n    volumes: ["./a:/a"]', { meaning: 'swarm' }),
      ['error 4'],
    );
    assert.deepEqual(await placesIn(`services: {web: {image: a}}\nsecrets:\n  a: {content: "${NOT_KEPT}"}`), [
      'error 3',
    ]);
  });

  it('asks for the files of a bind, unless a service fills it', async () => {
    assert.deepEqual(await placesIn(binding('./data:/a')), []);
    for (const bind of [
      './site:/a:ro',
      './app.conf:/a',
      './Caddyfile:/a',
      '${PWD}/site:/a:ro',
      '.:/a',
      '../data:/a',
      '~/.ssh:/a:ro',
    ])
      assert.deepEqual(await placesIn(binding(bind)), ['error 4'], bind);
    assert.deepEqual(await placesIn(binding('~/data:/a')), []);
  });

  it('stores no bound file, and asks for it again after a reload', async () => {
    const added = withFilesAt(project(binding('./site:/a')), 'site', [file('key', 'k3y')]);
    const { binds, plain, problems } = await checkDraft({ project: added });
    assert.ok(plain !== null && problems.length === 0);
    const restored = restoredDraft(storedDraft(withFilled({ ...added, plain }, binds)));
    assert.deepEqual(restored.attachments, []);
    assert.deepEqual(await placesIn('', restored), ['error 4']);
  });

  it('puts an error at each of its lines', async () => {
    assert.deepEqual(await placesIn('services:\n  a: {image: a, imgae: 1}\n  b: {image: a, imgae: 1}'), [
      'error 2',
      'error 3',
    ]);
    assert.deepEqual(problemsIn('no place', 'error'), [
      { level: 'error', file: '', line: 0, message: 'no place' },
    ]);
  });
});
