/**
 * Docker's command run against one cluster, its answers made comparable: what is made up (ids, times, addresses,
 * tokens) is replaced, nothing else.
 *
 * Ids are replaced by the list of those that exist, never by their look, so that no name is taken for one.
 */
import { callEngineJson } from '../../../examples/voting/lib/engine-api.ts';
import { splitShellWords } from '../../../src/stacks/compose/service/shell-words.ts';
import { waitFor } from '../wait.ts';
import type { Step } from './steps.ts';
import { execCommand } from '../../e2e/lib/processes.ts';

/** What a command line gave; `stdout` is parsed where it is JSON. */
export interface Answer {
  readonly code: number | null;
  readonly stdout: unknown;
  readonly stderr: string;
}

interface TaskSummary {
  readonly DesiredState: string;
  readonly Status: { readonly State: string };
}

const LISTS: Readonly<Record<string, string>> = {
  service: '/services',
  task: '/tasks',
  node: '/nodes',
  secret: '/secrets',
  config: '/configs',
  network: '/networks',
  swarm: '/swarm',
};

/** Time a state has to come about: on a busy machine containers take long. */
const STATE_MS = 120_000;

/** How the other side is reached, and what is its own. */
export interface DockerSideOptions {
  /** The docker command. */
  readonly command: string;
  readonly socketPath: string;
  readonly hostname: string;
  /** An empty directory for the command's configuration. */
  readonly directory: string;
  /** Texts that differ by nature, and what takes their place. */
  readonly own: Readonly<Record<string, string>>;
}

export class DockerSide {
  readonly #options: DockerSideOptions;
  readonly #ids = new Map<string, string>();
  /** Names of services by id, also of those that are gone. */
  readonly #services = new Map<string, string>();

  constructor(options: DockerSideOptions) {
    this.#options = options;
  }

  /** Runs a command line, or waits for a state (null). */
  async take(step: Step): Promise<Answer | null> {
    if (!('run' in step)) {
      await this.#reach(step);
      return null;
    }
    const { command, socketPath, hostname, directory } = this.#options;
    const words = splitShellWords(step.run.replaceAll('HOST', hostname));
    if (!words.ok) throw new Error(`${step.run}: ${words.reason}`);
    const env = {
      DOCKER_HOST: `unix://${socketPath}`,
      DOCKER_CONFIG: directory,
      DOCKER_API_VERSION: '1.41',
    };
    const options = { env, input: step.input ?? '', timeoutMs: STATE_MS, cwd: directory };
    const { code, stdout, stderr } = await execCommand([command, ...words.value], options);
    await this.#learnIds();
    return { code, stdout: parsed(this.#scrub(stdout)), stderr: this.#scrub(stderr) };
  }

  #get<T>(path: string): Promise<T> {
    return callEngineJson<T>(this.#options.socketPath, { method: 'GET', path, timeoutMs: 20_000 });
  }

  async #reach(step: Exclude<Step, { readonly run: string }>): Promise<void> {
    await waitFor(JSON.stringify(step), () => this.#isReached(step), { timeoutMs: STATE_MS, everyMs: 100 });
  }

  async #isReached(step: Exclude<Step, { readonly run: string }>): Promise<boolean> {
    if ('updated' in step) {
      type Service = { readonly UpdateStatus?: { readonly State: string } };
      return (await this.#get<Service>(`/services/${step.updated}`)).UpdateStatus?.State === step.state;
    }
    const name = 'gone' in step ? step.gone : step.running;
    const tasks = (await this.#get<(TaskSummary & { ServiceID: string; Spec: object })[]>('/tasks')).filter(
      ({ ServiceID }) => this.#services.get(ServiceID) === name,
    );
    const ENDED = ['complete', 'shutdown', 'failed', 'rejected', 'orphaned'];
    if ('gone' in step) return tasks.length === 0;
    const open = tasks.filter(({ Status }) => !ENDED.includes(Status.State));
    return (
      open.length === step.tasks &&
      open.every(({ DesiredState, Status }) => DesiredState === 'running' && Status.State === 'running')
    );
  }

  /** Takes note of the ids of everything that exists now. */
  async #learnIds(): Promise<void> {
    type Listed = { readonly ID?: string; readonly Id?: string; readonly Spec?: { readonly Name?: string } };
    for (const [kind, path] of Object.entries(LISTS)) {
      const found = await this.#get<Listed | readonly Listed[]>(path).catch(() => []);
      for (const { ID, Id, Spec } of [found].flat()) {
        const id = ID ?? Id ?? '';
        if (id !== '') this.#ids.set(id, kind);
        if (kind === 'service') this.#services.set(id, Spec?.Name ?? '');
      }
    }
  }

  #scrub(text: string): string {
    const { socketPath, hostname, own } = this.#options;
    const known = { [socketPath]: '<socket>', ...own };
    let result = text;
    for (const [id, kind] of this.#ids) result = result.replaceAll(id, `<${kind}>`);
    for (const [id, kind] of this.#ids) result = result.replaceAll(id.slice(0, 12), `<${kind}>`);
    for (const [value, stand] of Object.entries(known)) result = result.replaceAll(value, stand);
    return (
      result
        .replace(/SWMTKN-1-\w+-\w+/g, '<token>')
        // After the tokens, and whole words only: a short name can be a part of anything made up.
        .replace(new RegExp(`\\b${RegExp.escape(hostname)}\\b`, 'g'), '<host>')
        .replace(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g, '<certificate>')
        .replace(/\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(\.\d+)?( ?(Z|\+0000|UTC|utc|\+00:00))*/g, '<time>')
        .replace(/(about an? \w+|less than a second|\d+ (second|minute|hour)s?)( ago)?/gi, '<time>')
        .replace(/^( *(CPUs|Memory|Issuer Subject|Issuer Public Key):\s+).*/gm, '$1<own>')
        .replace(/\b\d{1,3}(\.\d{1,3}){3}(\/\d+)?\b/g, '<address>')
        .split('\n')
        .filter((line) => !PROGRESS.test(line))
        .map((line) => line.replace(/\s{2,}/g, '  ').trimEnd())
        .join('\n')
        .trim()
    );
  }
}

/** How far a command has come when it looks is not the same twice. */
const PROGRESS =
  /^(overall|job) progress: |^active tasks: |^\d+\/\d+: |^verify: Waiting |^[\w<>-]+: (complete|running) *$/;

/** JSON, whole or a value a line, as values without what the machine or chance decides; other text as it is. */
function parsed(text: string): unknown {
  if (!/^[[{]/.test(text)) return text;
  const parse = (json: string): unknown =>
    JSON.parse(json, (key, value: unknown) => {
      // Docker keeps variables in a map, whose order is chance.
      if (key === 'Env' && Array.isArray(value)) return value.map(String).sort(compareTexts);
      return MADE_UP.has(key) ? `<${key}>` : value;
    });
  try {
    return parse(text);
  } catch {
    return text.split('\n').map(parse);
  }
}

const MADE_UP = new Set([
  'Index',
  'NanoCPUs',
  'MemoryBytes',
  'CertIssuerSubject',
  'CertIssuerPublicKey',
  'Peers',
]);

/** Paths at which two values differ, with both. */
export function differences(a: unknown, b: unknown, path = ''): string[] {
  if (isObject(a) && isObject(b)) {
    const keys = [...new Set([...Object.keys(a), ...Object.keys(b)])];
    return keys.flatMap((key) => differences(a[key], b[key], path === '' ? key : `${path}.${key}`));
  }
  const [one, other] = [a, b].map((value) => JSON.stringify(value) ?? 'absent');
  return one === other ? [] : [`${path}: ${one} | ${other}`];
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null;
}

/** Takes all steps and returns the answers by command line; a number tells equal ones apart. */
export async function answersOf(side: DockerSide, steps: readonly Step[]): Promise<Record<string, Answer>> {
  const answers: Record<string, Answer> = {};
  for (const step of steps) {
    const answer = await side.take(step);
    if (answer === null || !('run' in step)) continue;
    let key = step.run;
    for (let again = 2; Object.hasOwn(answers, key); again++) key = `${step.run} (${again})`;
    answers[key] = answer;
  }
  return answers;
}

function compareTexts(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}
