/** What the build of a commit may use. `npm run test:slow -- build-guards` shows that BuildKit enforces it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withBuiltBases } from '../../../src/builds/base-images.ts';
import {
  BASE_IMAGES_MAX,
  type BuildRequest,
  type ConfinedBuild,
  confineBuild,
} from '../../../src/builds/confine.ts';
import type { BuildRights } from '../../../src/model/access/build-rights.ts';
import type { BuildRecipe } from '../../../src/model/images/recipe.ts';

const DIGEST = `sha256:${'a'.repeat(64)}`;
const RECIPE: BuildRecipe = {
  context: '/repository',
  dockerfile: 'Dockerfile',
  args: {},
  labels: {},
  noCache: false,
  pull: false,
  tags: [],
  cacheFrom: [],
  cacheTo: [],
  extraHosts: [],
  secrets: [],
  ssh: [],
  additionalContexts: {},
};

function confine(
  dockerfile: string,
  recipe: Partial<BuildRecipe> = {},
  rights: Partial<BuildRights> = {},
  more: Partial<BuildRequest> = {},
): Promise<ConfinedBuild> {
  return confineBuild({
    rights: { stack: 'shop', isConfined: true, hasHostNetwork: false, baseImages: [], ...rights },
    recipe: { ...RECIPE, ...recipe },
    dockerfile,
    platform: 'linux/amd64',
    siblings: [],
    registryDigest: (image) => Promise.resolve(image.includes('private') ? null : DIGEST),
    ...more,
  });
}

/** The tags that the policy allows, after it has denied all. */
function allowed({ policy }: ConfinedBuild): string[] {
  const [first, local, ...rest] = (
    JSON.parse(policy ?? '') as { rules: { selector: { identifier: string } }[] }
  ).rules;
  assert.deepEqual(first, { action: 'DENY', selector: { identifier: '^', match_type: 'REGEX' } });
  assert.equal(local?.selector.identifier, 'local://*');
  return rest
    .map(({ selector }) => selector.identifier.replace(/^docker-image:\/\/(docker.io\/(library\/)?)?/, ''))
    .filter((name) => !name.endsWith('@*') && !name.endsWith(DIGEST));
}

test('the images of an ordinary Dockerfile are allowed, also with a BOM and CRLF', async () => {
  const text = `# syntax=docker/dockerfile:1.7-labs
ARG NODE="22" VARIANT=slim
ARG BASE=node:\${NODE}-$VARIANT
from --platform=$BUILDPLATFORM \\
  # The tools.
  $BASE as Build
RUN --mount=type=cache,target=/c \\
    --mount=from=ghcr.io/a/uv:1,target=/uv python <<END
from os import path
END
FROM run:1-$TARGETARCH
COPY --link --from=build /a /a
COPY --from=0 /a /a
ONBUILD COPY --from=composer /a /a`;
  const images = [
    'docker/dockerfile:1.7-labs',
    'node:24-slim',
    'run:1-amd64',
    'ghcr.io/a/uv:1',
    'composer:latest',
  ];
  for (const one of [text, `\uFEFF${text.replaceAll('\n', '\r\n')}`])
    assert.deepEqual(allowed(await confine(one, { args: { NODE: '24' } })), images);
});

test("an image that no registry gives the stack needs a grant, and no grant opens the cluster's images", async () => {
  const text = 'FROM private:1\nCOPY --from=private:2 / /\nFROM swarmd.internal/blog-web:1';
  const recipe = { additionalContexts: { a: 'docker-image://private:3', b: 'docker-image://*' } };
  assert.deepEqual(allowed(await confine(text, recipe)), []);
  assert.deepEqual(allowed(await confine(text, recipe, { baseImages: ['private:2'] })), ['private:2']);
  assert.deepEqual(allowed(await confine(text, recipe, { baseImages: ['*'] })), [
    'private:1',
    'private:2',
    'private:3',
  ]);
});

test('the name of another image of the commit means exactly that build', async () => {
  const siblings = [{ image: 'nginx', tags: ['redis:7'], digest: `sha256:${'a'.repeat(64)}` }];
  const built = `swarmd.internal/nginx:${'a'.repeat(64)}`;
  const text = (first: string, second: string): string => `\uFEFFARG BASE=nginx\r
FROM --platform=linux \\\r
  # A comment.
  ${first} AS nginx
RUN --mount=target=/redis:7,from=${second} psql <<-'END'
FROM redis:7
END
FROM nginx
COPY --from=${second} /a /a
FROM ${second}`;
  const given = {
    dockerfileInline: text('"$BASE"', 'redis:7'),
    additionalContexts: { a: 'docker-image://redis:7' },
  };
  const recipe = withBuiltBases({ ...RECIPE, ...given }, siblings, 'linux/amd64');
  assert.equal(recipe.dockerfileInline, text(built, built));
  assert.deepEqual(recipe.additionalContexts, { a: `docker-image://${built}` });
  assert.deepEqual(allowed(await confine(text(built, built), recipe, {}, { siblings })), [built]);
});

test("a stack cannot choose another stack's cache, nor import or export one", async () => {
  const blog = (await confine('', {}, { stack: 'blog' })).recipe.args;
  const { recipe } = await confine('', { args: blog, cacheFrom: ['a'], cacheTo: ['type=local,dest=/a'] });
  for (const name of ['BUILDKIT_CACHE_MOUNT_NS', 'BUILDKIT_SANDBOX_HOSTNAME'])
    assert.notEqual(recipe.args[name], blog[name]);
  assert.deepEqual([...recipe.cacheFrom, ...recipe.cacheTo], []);
  for (const old of ['1.2', 'experimental', `1@sha256:${'a'.repeat(64)}`]) {
    const { args } = (await confine(`#syntax = docker/dockerfile:${old}`)).recipe;
    assert.equal(args['BUILDKIT_SYNTAX'], 'docker/dockerfile:1');
  }
});

test("an admin's build is that of up, without caches on the node, and keeps what its secrets made", async () => {
  const admin = { isConfined: false };
  const cacheFrom = ['app:1', 'type=registry,ref=app:2'];
  const local = ['type=local,src=/a', 'src=/a,"TYPE=local"', 'type=s3'];
  assert.deepEqual(
    await confine('FROM private', { cacheFrom: [...cacheFrom, ...local], cacheTo: local }, admin),
    {
      recipe: { ...RECIPE, cacheFrom },
      policy: null,
    },
  );
  const { recipe } = await confine('', { secrets: [{ id: 'a', value: 'b' }] }, admin);
  assert.deepEqual(recipe.args, (await confine('')).recipe.args);
});

test('settings that leave the stack are refused', async () => {
  const cases: [string, Partial<BuildRecipe>, RegExp][] = [
    ['', { network: 'host' }, /grant add shop host-namespace=network/],
    ['', { network: 'blog_default' }, /must be default/],
    ['', { context: 'https://git.test/a.git' }, /from a URL/],
    ['', { additionalContexts: { a: 'oci-layout:///a' } }, /from a URL/],
    ['', { additionalContexts: { 'docker/dockerfile:1': '/repository' } }, /only an admin/],
    ['', { args: { 'BUILDKIT_SYNTAX=mine a': '' } }, /invalid name/],
    ['', { args: { BUILDKIT_SYNTAX: 'mine' } }, /frontend "mine"/],
    ['#!/bin/build\n# check=skip=all\n#\tSYNTAX = mine', {}, /frontend "mine"/],
    ['\uFEFF// syntax=mine', {}, /frontend "mine"/],
    ['\n{"syntax": "mine"}', {}, /JSON/],
  ];
  for (const [text, recipe, message] of cases)
    await assert.rejects(confine(text, recipe), { code: 'PERMISSION_DENIED', message });
  assert.equal((await confine('', { network: 'host' }, { hasHostNetwork: true })).recipe.network, 'host');
});

test('the lookups and the arguments of a Dockerfile are bounded', async () => {
  const many = Array.from({ length: BASE_IMAGES_MAX + 1 }, (_, index) => `FROM os:${index}`);
  await assert.rejects(confine(many.join('\n')), /images at most/);
  assert.deepEqual(allowed(await confine(`ARG A=a\n${'ARG A=$A$A\n'.repeat(100)}FROM $A`)), []);
});
