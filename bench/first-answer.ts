/**
 * How long a new leader with a large state takes until it answers a read and a write, places a task and opens a session.
 * The state has a node for 30 tasks, a service for 100 and a network for 1,000.
 *
 * `npm run bench -- first-answer [--tasks 300000] [--runs 1]`. Needs only Node, and 4 GiB for 300,000 tasks.
 * `SWARMD_TEST_BINARY` names the executable to measure, which may be that of an earlier release.
 */
import { parseArgs } from 'node:util';
import { swarmdCommand } from '../test/support/swarmd-command.ts';
import { TASKS_STEP } from './lib/large-state.ts';
import { measureTakeover, type Takeover } from './lib/new-leader.ts';
import { msText, print, printHeading, printTable, type Spread, spreadOf, spreadText } from './lib/results.ts';

const { values } = parseArgs({
  options: { tasks: { type: 'string', default: '300000' }, runs: { type: 'string', default: '1' } },
});
const [tasks, runs] = [Number(values.tasks), Number(values.runs)];
if (!(tasks > 0 && tasks % TASKS_STEP === 0 && runs >= 1)) {
  process.stderr.write(`--tasks takes a multiple of ${TASKS_STEP}, and --runs a number from 1\n`);
  process.exit(2);
}

printHeading(`first answer: 3 managers, ${tasks.toLocaleString('en')} tasks; times from the election`);
const takeovers: Takeover[] = [];
while (takeovers.length < runs) takeovers.push(await measureTakeover(swarmdCommand, tasks));
const spread = (key: keyof Takeover): Spread => spreadOf(takeovers.map((one) => one[key]));
printTable([
  ['a read is answered', msText(spread('readMs'))],
  ['a write is answered', msText(spread('writeMs'))],
  ['its task is placed', msText(spread('placedMs'))],
  ['a new node has its session', msText(spread('sessionMs'))],
  ['the slowest read until the leader is at rest', msText(spread('slowestReadMs'))],
  ["the leader's CPU time until then", spreadText(spread('leaderCpuSeconds'), 's')],
  ['its memory as a follower', spreadText(spread('followerBytes'), 'MiB', 1024 ** 2)],
]);
print();
