/** What an act is, and what it plays with. */
import assert from 'node:assert/strict';
import type { Scene } from '../programs/guides/lib/scene.ts';
import { Dice } from './dice.ts';
import type { Environment, Model, TroubleKind } from './model.ts';
import { type Container, containersOf, nameOf } from './observation.ts';
import { type Role, ROLES } from './project.ts';
import { type Check, type Rule, RULES } from './promises.ts';
import type { Observer } from './world/observer.ts';

export interface Act {
  /** How often it is drawn. The default is 2. */
  readonly weight?: number;
  /** The states of an environment in which it applies. The default is `serving`, which excludes trouble. */
  readonly states?: readonly (Environment['state'] | 'troubled')[];
  /** Every day may draw it. A day has only half of the other acts. */
  readonly isBasic?: true;
  /** It applies only while neither environment has trouble. */
  readonly needsCalm?: true;
  readonly when?: (env: Environment, model: Model) => boolean;
  /** Types the commands, and changes the model to what they must bring about. */
  readonly play: (turn: Turn, env: Environment) => Promise<unknown>;
}

export type Acts = Readonly<Record<string, Act>>;

export interface Stage {
  readonly scene: Scene;
  readonly model: Model;
  readonly observer: Observer;
  /** Adds to the day's transcript. */
  readonly record: (text: string) => void;
  /** Shows a command's output to someone who watches. */
  readonly trace: (text: string) => void;
}

export interface Outcome {
  readonly ok: boolean;
  readonly output: string;
}

/** Ends an act after a breach that ends the day. */
export class Abandoned extends Error {}

const COMMAND_SECONDS = 240;
/** The output of these commands ends up in the logs of a CI service. */
const LOGGED_COMMAND = /\bswarmd (?:up|status|stack (?:deploy|rollback|diff))\b/;

function lastLines(output: string): string {
  return output.split('\n').slice(-8).join('\n');
}

/** A terminal in one directory of one machine. */
export class Terminal {
  readonly machine: string;
  readonly directory: string;
  readonly #turn: Turn;

  constructor(turn: Turn, machine: string, directory: string) {
    this.#turn = turn;
    this.machine = machine;
    this.directory = directory;
  }

  /** Types a command that may fail. */
  async try(command: string): Promise<Outcome> {
    const { scene, record, trace } = this.#turn.stage;
    record(`${this.machine}:${this.directory}$ ${command}`);
    const shell = `cd ${this.directory} && exec timeout ${COMMAND_SECONDS} bash -ec "$(cat)" 2>&1`;
    const startedMs = performance.now();
    const { code, stdout, stderr } = await scene.on(this.machine).execInNewShell(shell, command);
    const output = (stdout + stderr).trimEnd();
    trace(output);
    if (code !== 0) {
      record(code === 124 ? '# interrupted' : `# exit code ${code}`);
      this.#turn.wasRefused = true;
    }
    if (performance.now() - startedMs >= COMMAND_SECONDS * 1_000)
      this.#turn.expect('hung', false, lastLines(output));
    if (LOGGED_COMMAND.test(command))
      this.#turn.expect('wrong result', !/-password-\d/.test(output), `"${command}" printed a password`);
    return { ok: code === 0, output };
  }

  /** Types an ordinary command, which swarmd must not refuse. */
  async must(command: string): Promise<string> {
    const { ok, output } = await this.try(command);
    this.#turn.expect('refused', ok, lastLines(output));
    return output;
  }

  /** Types a command that does not involve swarmd. A failure is the test's own. */
  async sh(command: string): Promise<string> {
    const { ok, output } = await this.try(command);
    assert.ok(ok, `${command}\n${output}`);
    return output;
  }
}

export class Turn {
  readonly stage: Stage;
  readonly model: Model;
  readonly env: Environment;
  readonly dice: Dice;
  readonly before: readonly Container[];
  readonly startedMs = Date.now();
  readonly checks: Check[] = [];
  readonly outcomes: ((now: readonly Container[]) => Check)[] = [];
  readonly touched = new Set<string>();
  /** How long the result may take after the last command. A started container needs a moment to listen. */
  patienceMs = 15_000;
  wasRefused = false;
  /** The way of the deployment that the act has tried. */
  way: Environment['release']['way'] | null = null;
  /** The command that the team has typed because swarmd advised it. */
  remedy: string | null = null;

  constructor(stage: Stage, env: Environment, seed: string, before: readonly Container[]) {
    this.stage = stage;
    this.model = stage.model;
    this.env = env;
    this.dice = new Dice(seed);
    this.before = before;
    this.#touchTroubled();
  }

  on(machine: string, directory = '~'): Terminal {
    return new Terminal(this, machine, directory);
  }

  get manager(): Terminal {
    return this.on(this.model.servers[0]);
  }

  /** Records what happens away from any terminal. */
  note(text: string): void {
    this.stage.record(`# ${text}`);
  }

  /** A number that the day has not used. */
  fresh(): number {
    return ++this.model.counter;
  }

  /** A container that ran before the act. */
  container(role: Role): Container {
    return containersOf(this.before, this.env, role)[0] ?? assert.fail(`${role} does not run`);
  }

  expect(rule: Rule, holds: boolean, detail: string, subject = ''): void {
    this.checks.push({ rule, holds, detail, subject, env: this.env });
    if (!holds && RULES[rule].after === 'ends') throw new Abandoned(detail);
  }

  /** Expects something of each container of a service, once the act has had its time. */
  expectOf(role: Role, holds: (container: Container) => boolean, detail: string): void {
    const { env } = this;
    this.outcomes.push((now) => ({
      rule: 'wrong result',
      env,
      holds: containersOf(now, env, role).every(holds),
      detail,
    }));
  }

  expectRestart(role: Role): void {
    this.touch([role]);
    this.expectOf(
      role,
      ({ startedAt }) => Date.parse(startedAt) > this.startedMs,
      `${role} has not restarted`,
    );
  }

  /** Lets the act stop the containers of these services. */
  touch(roles: readonly Role[] = ROLES, env = this.env): void {
    for (const role of roles) this.touched.add(nameOf(env, role));
  }

  /** For commands that return before their result. */
  allowTime(): void {
    this.patienceMs = 120_000;
  }

  /** For acts that may raise an alert, and that swarmd gets over by itself. */
  disturb(): void {
    this.model.disturbedMs = Date.now();
    this.allowTime();
  }

  beginTrouble(kind: TroubleKind, roles: readonly Role[], server = ''): void {
    const services = roles.map((role) => nameOf(this.env, role));
    this.model.trouble = { kind, services, server, environments: [this.env], sinceMs: this.startedMs };
    this.#touchTroubled();
  }

  endTrouble(): void {
    this.model.trouble = null;
    this.disturb();
  }

  #touchTroubled(): void {
    for (const service of this.model.trouble?.services ?? []) this.touched.add(service);
  }
}
