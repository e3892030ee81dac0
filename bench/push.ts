/**
 * How long an edit takes until its first response on three hosts: by `git push` to Gitea, which sends a webhook, and
 * by `swarmd up` on a node. Both deploy a copy of one project, with a build and a migration, in turns.
 *
 * `npm run bench -- push [--runs 5] [--files 0]`. `--files` adds files of 5 kB to the build context.
 * It needs what `npm run test:slow -- push` needs.
 */
import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { makeTestBed } from '../test/e2e/lib/hosts.ts';
import { writeFiles } from '../test/programs/push/gitea.ts';
import {
  followShop,
  outcomeOf,
  PASSWORD,
  PATIENT,
  type Scene,
  servedVersion,
  SHOP,
  startScene,
} from '../test/programs/push/scene.ts';
import { waitFor } from '../test/support/wait.ts';
import { msText, print, printHeading, printTable, spreadOf } from './lib/results.ts';

/** Also waits for the end of `deploy`, so that no rollout overlaps the next sample. */
async function msUntilServed(
  scene: Scene,
  site: string,
  version: string,
  deploy: () => Promise<void>,
): Promise<number> {
  const startedAt = performance.now();
  const isServed = async (): Promise<boolean> =>
    (await servedVersion(scene, scene.home, site)) === `${version}/0`;
  const served = waitFor(version, isServed, { ...PATIENT, everyMs: 50 }).then(() => performance.now());
  const [servedAt] = await Promise.all([served, deploy()]);
  return servedAt - startedAt;
}

async function measure(scene: Scene, runs: number, files: number): Promise<void> {
  const repository = await followShop(scene);
  const directory = join(scene.home.host.directory, 'local');
  cpSync(SHOP, directory, { recursive: true });
  writeFiles(directory, { '.env': `PASSWORD=${PASSWORD}\nSITE=local.test\n` });
  const sources = Object.fromEntries(
    Array.from({ length: files }, (_, index) => [
      `web/src/${index % 100}/${index}`,
      `${index} `.repeat(5_000).slice(0, 5_000),
    ]),
  );
  for (const root of [directory, repository.directory]) writeFiles(root, sources);
  const up = async (version: string): Promise<void> => {
    writeFiles(directory, { 'web/version': version });
    await scene.home.daemon.run('up', '-f', join(directory, 'compose.yaml'));
  };
  await up('first');
  const samples: Record<'up' | 'push' | 'gitea', number>[] = [];
  // The first round fills the caches. The versions differ, so that neither way finds the other's image.
  for (let run = 0; run <= runs; run++) {
    const sample = { up: 0, push: 0, gitea: 0 };
    sample.up = await msUntilServed(scene, 'local.test', `up${run}`, () => up(`up${run}`));
    sample.push = await msUntilServed(scene, 'shop.test', `push${run}`, async () => {
      const pushedAt = Date.now();
      const commit = await repository.push('Edit', { 'web/version': `push${run}` });
      const attempt = await outcomeOf(scene, 'shop', commit);
      assert.equal(attempt.state, 'deployed', attempt.log);
      sample.gitea = attempt.startedAt - pushedAt;
    });
    if (run > 0) samples.push(sample);
  }
  const row = (title: string, of: (sample: (typeof samples)[number]) => number): string[] => [
    title,
    msText(spreadOf(samples.map(of))),
  ];
  printTable([
    ['from the start of', 'until the new version serves'],
    row('swarmd up', (one) => one.up),
    row('git push', (one) => one.push),
    row('  until the leader starts on the commit', (one) => one.gitea),
    row('difference', (one) => one.push - one.up),
  ]);
  print('\nThe goal is a difference of 3 s at most.');
}

const { values } = parseArgs({
  options: { runs: { type: 'string', default: '5' }, files: { type: 'string', default: '0' } },
});
printHeading('From an edit to the new version');
const bed = await makeTestBed({ hosts: 3 });
try {
  await measure(await startScene(bed), Number(values.runs), Number(values.files));
} finally {
  bed.remove();
}
