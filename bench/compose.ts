/**
 * `up` of ten services beside `docker-compose`: the first, an unchanged one, and one after an edit of one service.
 *
 * `node bench/compose.ts [--runs 5] [--nodes 2]`. Needs root and Compose 5. Compose has one host, and every engine has
 * the image. Both wait until the services run. `SWARMD_TEST_BINARY` names the executable; the default is the checkout.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { makeTestBed } from '../test/e2e/lib/hosts.ts';
import type { ProjectModel } from '../test/projects/model.ts';
import { type Side, startSides } from '../test/projects/sides.ts';
import { loadStandIns } from '../test/projects/stand-ins.ts';
import { missingFor, thisMachine } from '../test/support/needs.ts';
import { canRunEngine, endOnSignals } from './lib/bed.ts';
import { msText, print, printHeading, printTable, ratioText, spreadOf } from './lib/results.ts';

const NAME = 'bench';
const SERVICES = 10;
const CASES = [
  { title: 'first', revision: '1' },
  { title: 'unchanged', revision: '1' },
  { title: 'after an edit', revision: '2' },
];

const { values } = parseArgs({
  options: { runs: { type: 'string', default: '5' }, nodes: { type: 'string', default: '2' } },
});

function projectOf(revision: string): ProjectModel {
  const services = Array.from({ length: SERVICES }, (_, index) => {
    const environment = { REVISION: index === 0 ? revision : '1' };
    return [`service${index}`, { image: 'example/service:1', environment }] as const;
  });
  return { name: NAME, services: Object.fromEntries(services) };
}

async function timeMs(side: Side, ...args: string[]): Promise<number> {
  const startedMs = performance.now();
  const { code, stderr } = await side.exec(NAME, args);
  if (code !== 0) throw new Error(`${args.join(' ')}: exit code ${code}\n${stderr}`);
  return performance.now() - startedMs;
}

async function measure(): Promise<void> {
  const bed = await makeTestBed({ hosts: 1 + Number(values.nodes) });
  try {
    const sides = await startSides(bed);
    await loadStandIns(projectOf('1'), sides.compose.engines[0], sides.swarmd.engines);
    const rows = CASES.map((one) => ({ ...one, compose: [] as number[], swarmd: [] as number[] }));
    // Run 0 fills the caches, and does not count.
    for (let run = 0; run <= Number(values.runs); run++) {
      for (const name of ['compose', 'swarmd'] as const) {
        const directory = sides[name].directoryOf(NAME);
        mkdirSync(directory, { recursive: true });
        for (const row of rows) {
          writeFileSync(join(directory, 'compose.yaml'), JSON.stringify(projectOf(row.revision)));
          const ms = await timeMs(sides[name], 'up', '-d', '--wait');
          if (run > 0) row[name].push(ms);
        }
        await timeMs(sides[name], 'down');
      }
    }
    printTable([
      ['up -d --wait', 'Compose', 'swarmd', 'ratio'],
      ...rows.map((row) => {
        const [compose, swarmd] = [spreadOf(row.compose), spreadOf(row.swarmd)];
        return [row.title, msText(compose), msText(swarmd), ratioText(swarmd, compose)];
      }),
    ]);
  } finally {
    bed.remove();
  }
}

endOnSignals();
printHeading(`${SERVICES} services under Compose, and under swarmd on ${values.nodes} nodes`);
const [missing] = missingFor('compose', thisMachine);
if (missing !== undefined) print(`NEEDS ${missing}`);
else if (canRunEngine('nothing is measured')) await measure();
