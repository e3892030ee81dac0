/** When `compose run` builds, and which services get the image. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withJobImage } from '../../../../src/cli/commands/project/job-image.ts';
import { CLUSTER_IMAGES_LEVEL } from '../../../../src/base/feature-level.ts';
import { LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { clusterDigest, imageName } from '../../../../src/model/images/reference.ts';
import type { Selection } from '../../../../src/projects/load.ts';
import type { ProjectPorts } from '../../../../src/projects/ports.ts';
import { type LoadStackInput, loadStack, type StackPlan } from '../../../../src/stacks/compose/load-stack.ts';

const FILE = `services:
  db: {image: postgres}
  web: {image: app, build: ., depends_on: [db]}
  migrate: {image: app, build: ., profiles: [tools], depends_on: [web]}`;
const id = `sha256:${'a'.repeat(64)}`;
const ports = {
  api: {
    call: async (method: string) =>
      method === 'whoami' ? LOCAL_ADMIN : { featureLevel: CLUSTER_IMAGES_LEVEL },
  },
  build: async ({ builds }: StackPlan) =>
    builds.map(({ image }) => ({
      id,
      names: [imageName(image)],
      platform: { os: 'linux', architecture: 'amd64' },
    })),
} as unknown as ProjectPorts;

for (const [key, isCheckout, built] of [
  ['web', false, ['shop_web']],
  ['web', true, []],
  ['migrate', true, ['shop_migrate']],
  ['db', false, []],
] as const)
  test(`run ${key} ${isCheckout ? 'in' : 'outside'} the checkout builds for ${built[0] ?? 'no service'}`, async () => {
    const input = {
      sources: [{ file: 'compose.yaml', text: FILE }],
      stack: 'shop',
      directory: '/shop',
      isProject: true,
      profiles: ['tools'],
      environment: () => undefined,
    } as unknown as LoadStackInput;
    const files = { composeFile: ['compose.yaml'] };
    const selection: Selection = { input, files, plan: loadStack(input), names: [`shop_${key}`] };
    const { services } = await withJobImage(ports, selection, isCheckout);
    assert.deepEqual(
      services.filter(({ task }) => clusterDigest(task.container.image) === id).map(({ name }) => name),
      built,
    );
  });
