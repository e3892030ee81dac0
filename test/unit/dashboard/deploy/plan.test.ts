/** What the editor plans for new and for deployed stacks. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Draft } from '../../../../src/dashboard/browser/pages/deploy/editor/draft.ts';
import { planDraft } from '../../../../src/dashboard/browser/pages/deploy/loader/plan.ts';
import { isOfProject, pinsOf } from '../../../../src/model/stack/project.ts';
import { changed } from '../../../support/fixtures/stack-cluster.ts';
import { EditedCluster, file, project } from './edited-cluster.ts';

const SHOP = `services:
  web:
    image: web
    restart: always
    environment: {MODE: first}
    volumes: ["./site:/site:ro"]
    x-routes: ["http://shop.test=80"]
  db:
    image: db
    environment: {MODE: first}
    volumes: ["./data:/data", "./settings:/settings", "named:/named", /anonymous]
volumes: {named: {}}`;
const FILES = [file('site/index.html', 'hello'), file('settings/db.ini', 'a=1')];

async function deploy(cluster: EditedCluster, draft: Draft): Promise<string[]> {
  const { target } = await planDraft(draft, cluster.reader, { prune: true, updatesImages: false });
  return changed(await cluster.apply(target));
}

describe('a draft', () => {
  it('chooses the meaning of a new stack only', async () => {
    for (const meanings of [
      ['project', 'swarm'],
      ['swarm', 'project'],
    ] as const) {
      const cluster = new EditedCluster();
      for (const meaning of meanings)
        await deploy(cluster, project('services: {web: {image: web}}', { meaning }));
      assert.equal(isOfProject(cluster.service('shop_web').spec), meanings[0] === 'project');
    }
  });

  it('changes nothing after an up of the same files, and is refused without them', async () => {
    const cluster = new EditedCluster();
    await cluster.up(SHOP, FILES, false);
    assert.deepEqual(await deploy(cluster, project(SHOP, { attachments: FILES })), []);
    assert.deepEqual(
      await deploy(cluster, project(SHOP.replaceAll('./', '${PWD}/'), { attachments: FILES })),
      [],
    );
    await assert.rejects(deploy(cluster, project(SHOP)), /\.\/site does not exist here/);
  });

  it('sends a script as executable', async () => {
    const cluster = new EditedCluster();
    await deploy(cluster, project(SHOP, { attachments: [...FILES, file('site/run', '#!/bin/sh')] }));
    const { secrets } = cluster.service('shop_web').spec.task.container;
    assert.deepEqual(
      secrets.map((one) => one.file.mode),
      [0o644, 0o755],
    );
  });

  it('points to git for an image that was never built', async () => {
    await assert.rejects(
      deploy(new EditedCluster(), project('services: {web: {build: .}}')),
      /web.*from git/,
    );
  });
});

describe('an edited export', () => {
  for (const isOnNode of [false, true])
    it(`changes only what was edited after an up ${isOnNode ? 'on the node' : 'from a laptop'}`, async () => {
      const cluster = new EditedCluster();
      await cluster.up(SHOP, FILES, isOnNode);
      const text = await cluster.exported();
      assert.deepEqual(await deploy(cluster, project(text)), []);
      const { target } = await planDraft(
        project(text.replaceAll('MODE: first', 'MODE: second')),
        cluster.reader,
      );
      const { changes } = await cluster.apply(target);
      assert.deepEqual(
        changes.flatMap(({ fields }) => fields.map(({ path }) => path.at(-1))),
        ['MODE', 'MODE'],
      );
    });

  it('runs ended services again only after an edit', async () => {
    const cluster = new EditedCluster();
    await cluster.up(SHOP, FILES, false);
    const text = await cluster.exported();
    const retries = async (edited: string) => (await planDraft(project(edited), cluster.reader)).target.retry;
    assert.equal(await retries(text), false);
    assert.equal(await retries(text.replace('MODE: first', 'MODE: second')), true);
  });

  it('stops updating start-first once it gets a volume', async () => {
    const cluster = new EditedCluster();
    await cluster.up('services: {web: {image: web, x-routes: ["http://shop.test=80"]}}', [], false);
    assert.equal(cluster.service('shop_web').spec.update.order, 'start-first');
    await deploy(
      cluster,
      project((await cluster.exported()).replace('image: web', '$&\n    volumes: [/data]')),
    );
    assert.equal(cluster.service('shop_web').spec.update.order, 'stop-first');
  });

  it("stays with the project's directory if a copied bind becomes writable", async () => {
    const cluster = new EditedCluster();
    await cluster.up(SHOP, FILES, true);
    assert.equal(cluster.service('shop_web').spec.task.placement.copies?.length, 1);
    await deploy(cluster, project((await cluster.exported()).replace(':/site:ro', ':/site')));
    const { spec } = cluster.service('shop_web');
    assert.deepEqual([pinsOf(spec), spec.task.placement.copies], [['n1'], undefined]);
  });
});
