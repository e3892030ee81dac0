/** How the team works with git. Each machine has its own checkout of each environment's branch. */
import { spawnSync } from 'node:child_process';
import { dirname } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { type Files, ignoredFiles, trackedFiles } from './files.ts';
import { type Checkout, LAPTOPS } from './model.ts';
import { isBuilt, type Version } from './project.ts';
import type { Terminal, Turn } from './turn.ts';
import { imageOf, pushImage } from './world/images.ts';
import { REPOSITORY } from './world/world.ts';

/** The shortest readable command that gives a file this text. */
function editCommand(path: string, before: string | undefined, after: string): string {
  if (after === '') return `touch ${path}`;
  if (!after.includes('\n')) return `echo '${after}' >${path}`;
  if (before === undefined || after.split('\n').length < 6) return `cat >${path} <<'END'\n${after}\nEND`;
  const diff = 'diff -U0 --label "a/$0" --label "b/$0" <(echo "$1") <(echo "$2")';
  const { stdout } = spawnSync('bash', ['-c', diff, path, before, after], { encoding: 'utf8' });
  return `git apply --unidiff-zero <<'END'\n${stdout}END`;
}

/** Returns whether any file has changed. */
async function write(at: Terminal, before: Files, after: Files): Promise<boolean> {
  const changed = Object.entries(after).filter(([path, text]) => before[path] !== text);
  for (const [path, text] of changed) {
    const mkdir = path.includes('/') && !(path in before) ? `mkdir -p ${dirname(path)}; ` : '';
    await at.sh(mkdir + editCommand(path, before[path], text));
  }
  return changed.length > 0;
}

export function checkoutOf({ env }: Turn, { machine }: Terminal): Checkout {
  return env.checkouts.get(machine) as Checkout;
}

/** Writes the files that git ignores, as from the team's password manager. */
export async function writeValues(turn: Turn, at: Terminal, version = turn.env.head): Promise<void> {
  const checkout = checkoutOf(turn, at);
  await write(at, checkout.ignored, ignoredFiles(version));
  checkout.ignored = ignoredFiles(version);
}

export async function clone(turn: Turn, machine: string, path: string): Promise<Checkout> {
  const { head, branch, checkouts } = turn.env;
  await turn.on(machine).sh(`git clone -q -b ${branch} ${REPOSITORY} ${path}`);
  // laptop2 is a Mac, where a container can write to a bind whoever owns the files.
  if (head.user !== 0)
    await turn.on(machine).sh(`chown -R ${machine === 'laptop2' ? '501:20' : '1000:1000'} ${path}`);
  if (head.storage === 'device') await turn.on(machine).sh(`mkdir ${path}/pgdata`);
  const checkout = { path, version: head, ignored: {} };
  checkouts.set(machine, checkout);
  return checkout;
}

/** The team mostly works where it deployed last. */
export function someMachine({ env, model, dice }: Turn): string {
  const [server] = model.servers;
  // The device of a volume is a path on the machine that reads the file.
  if (env.head.storage === 'device') return server;
  const isOnServer = env.state === 'new' || dice.oneIn(3) ? dice.oneIn(2) : env.release.way === 'node';
  return isOnServer ? server : dice.pick(LAPTOPS);
}

/** Opens a terminal in a checkout, and brings the checkout up to date. */
export async function open(turn: Turn, machine = someMachine(turn)): Promise<Terminal> {
  const { head, branch, checkouts } = turn.env;
  const checkout = checkouts.get(machine) ?? (await clone(turn, machine, `/srv/${machine}/${branch}/shop`));
  const at = turn.on(machine, checkout.path);
  if (checkout.version !== head) await at.sh('git pull -q --rebase');
  checkout.version = head;
  await writeValues(turn, at);
  return at;
}

async function publish(turn: Turn, version: Version): Promise<void> {
  if (isBuilt(version)) return;
  turn.note(
    `CI pushes ${imageOf(version)}${version.defect === null ? '' : `, with the defect "${version.defect}"`}`,
  );
  await pushImage(turn.stage.scene.on('laptop1'), version);
}

/** Edits an open checkout, and pushes what git tracks. */
export async function edit(
  turn: Turn,
  at: Terminal,
  change: Partial<Version>,
  publishing = 'git commit -qam Edit; git push -q',
): Promise<void> {
  const { env } = turn;
  const before = env.head;
  const after = { ...before, ...change };
  if (isDeepStrictEqual(before, after)) return;
  if (after.code > before.code) await publish(turn, after);
  env.head = checkoutOf(turn, at).version = after;
  await writeValues(turn, at);
  if (await write(at, trackedFiles(before), trackedFiles(after))) await at.sh(publishing);
}

export async function createRepository(turn: Turn): Promise<void> {
  await publish(turn, turn.env.head);
  await turn.on('laptop1').sh('git init -q first');
  const at = turn.on('laptop1', '~/first');
  await write(at, {}, trackedFiles(turn.env.head));
  await at.sh(`git add .; git commit -qm Begin; git push -q ${REPOSITORY} main main:staging`);
}
