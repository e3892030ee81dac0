import assert from 'node:assert/strict';
import { test } from 'node:test';
import { dependenciesFirst, inBuildOrder } from '../../../src/projects/build-order.ts';
import { baseImages } from '../../../src/builds/base-images.ts';
import { withPlatformArgs } from '../../../src/builds/dockerfile.ts';
import { load } from '../../support/fixtures/stack-files.ts';

test('builds follow depends_on, and base images come first in any case', () => {
  const plan = load(
    'services: {a: {build: ., depends_on: [b]}, b: {image: b, depends_on: [c]}, c: {build: .}}',
  );
  const builds = dependenciesFirst(plan);
  assert.equal(builds.map(({ key }) => key).join(), 'c,a');
  const bases = new Map(builds.map((build) => [build, ['stack-a:latest']]));
  assert.equal(Array.from(inBuildOrder(builds, bases).keys(), ({ key }) => key).join(), 'a,c');
});

test('base images have their arguments filled in, and are no stages', () => {
  const text =
    'ARG BASE="os"\nARG V=1\nFROM --platform=x $BASE:$V AS one\nfrom one\nCOPY --from=one a b\nCOPY --link --from=tools a b';
  assert.deepEqual(baseImages(text, { V: '2' }), ['os:2', 'tools']);
});

test('the classic builder gets the platform arguments that a Dockerfile uses', () => {
  const platforms = { BUILD: 'linux/amd64', TARGET: 'linux/arm/v7' };
  const stage = 'FROM --platform=$BUILDPLATFORM os\nARG TARGETARCH TARGETVARIANT\nARG TARGETOS=plan9\n';
  assert.deepEqual(withPlatformArgs(`# escape=\\\n${stage}`, platforms), {
    dockerfile: `# escape=\\\nARG BUILDPLATFORM\n${stage}`,
    args: { BUILDPLATFORM: 'linux/amd64', TARGETARCH: 'arm', TARGETVARIANT: 'v7' },
  });
  assert.deepEqual(withPlatformArgs('FROM os', platforms), { dockerfile: 'FROM os', args: {} });
});
