/** The editor's worker, as it is bundled and without Node's globals, against the loaders in Node. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import * as posix from 'node:path/posix';
import { describe, it } from 'node:test';
import { runInNewContext } from 'node:vm';
import {
  EMPTY_DRAFT,
  NOT_KEPT,
  type Project,
} from '../../../../src/dashboard/browser/pages/deploy/editor/draft.ts';
import { createHash } from '../../../../src/dashboard/browser/pages/deploy/loader/node/crypto.ts';
import path from 'path-browserify';
import { problemsIn } from '../../../../src/dashboard/browser/pages/deploy/loader/problems.ts';
import { loadProject } from '../../../../src/dashboard/browser/pages/deploy/loader/project.ts';
import { bundleLoader } from '../../../../tools/dashboard/bundle.ts';

const project = (text: string, more: Partial<Project> = {}): Project => ({
  ...EMPTY_DRAFT,
  name: 'shop',
  sources: [{ file: 'stack.yml', text }],
  ...more,
});
const file = (name: string, text: string) => ({ file: name, content: new TextEncoder().encode(text) });
const placesIn = (text: string): string[] =>
  loadProject({ project: project(text) }).checked.problems.map(({ level, line }) => `${level} ${line}`);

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
  it('loads each format as Node does, without eval', async () => {
    const replies: unknown[] = [];
    let receive = (_event: unknown): void => {};
    const globals = {
      ...{ TextDecoder, TextEncoder, URL, atob, crypto, structuredClone },
      addEventListener: (_type: string, listener: typeof receive) => (receive = listener),
      postMessage: (reply: unknown) => replies.push(reply),
    };
    const code = (await bundleLoader()).code.replaceAll('import.meta.url', '""');
    runInNewContext(code, globals, { contextCodeGeneration: { strings: false } });
    const formats = [project(COMPOSE, INPUTS), project(KUBERNETES), project(MARATHON)].map((one) => {
      const result = loadProject({ project: one });
      assert.notEqual(result.definition, null, JSON.stringify(result.checked.problems));
      receive({ data: { id: 1, name: 'load', input: { project: one } } });
      assert.equal(JSON.stringify(replies.pop()), JSON.stringify({ id: 1, result }));
      return result.checked.format;
    });
    assert.deepEqual(formats, ['compose', 'kubernetes', 'marathon']);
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
    }
  });
});

describe('a check', () => {
  it('names what the files ask for, and which of it is no secret', () => {
    const { variables, files, plain } = loadProject({ project: project(COMPOSE, INPUTS) }).checked;
    assert.deepEqual(variables.toSorted(), ['PW', 'TAG']);
    assert.deepEqual(files.toSorted(), ['keys/key', 'parts/db.yml', 'web.env']);
    assert.deepEqual(plain, { variables: ['TAG'], files: ['web.env'] });
  });

  it('refuses at its line what needs a directory, and a secret that was not kept', () => {
    assert.deepEqual(placesIn('services:\n  web:\n    build: .'), ['error 3']);
    assert.deepEqual(placesIn('services:\n  web:\n    image: a\n    build: .'), ['warning 4']);
    assert.deepEqual(placesIn('services:\n  web:\n    image: a\n    volumes: ["./a:/a"]'), ['error 4']);
    assert.deepEqual(placesIn(`services: {web: {image: a}}\nsecrets:\n  a: {content: "${NOT_KEPT}"}`), [
      'error 3',
    ]);
  });

  it('puts an error at each of its lines', () => {
    assert.deepEqual(placesIn('services:\n  a: {image: a, imgae: 1}\n  b: {image: a, imgae: 1}'), [
      'error 2',
      'error 3',
    ]);
    assert.deepEqual(problemsIn('no place', 'error'), [
      { level: 'error', file: '', line: 0, message: 'no place' },
    ]);
  });
});
