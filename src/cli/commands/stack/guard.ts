/** Shows what a deployment from elsewhere would change, and refuses it or asks, as environment-guard.ts decides. */
import { firstNames } from '../../../base/counted.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { errorMessage, failedPrecondition, hasCode, SwarmdError } from '../../../base/errors.ts';
import type { StackChanges, StackView } from '../../../model/stack/api.ts';
import { type Comparison, verdictOf } from '../../../model/stack/environment-guard.ts';
import { hasChanges } from '../../../presentation/stack-changes.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { chosenName } from '../../flags/inherited.ts';
import { printDiff } from '../../output/diff.ts';
import { printError, printWarnings } from '../../output/format.ts';
import type { DeployOptions } from './deploy-options.ts';

const TITLES: Readonly<Record<Comparison['kind'], string>> = {
  'same-application': 'was deployed in another way, and may be another environment',
  'other-application': 'runs another application',
  'other-repository': 'follows another repository',
};

/** What a command knows about the stack's name and its user. */
export interface Intent {
  /** The command names the stack, so that no directory or file has chosen it. */
  readonly isNamed: boolean;
  /** What comes before the stack's name on the command line. */
  readonly nameFlag: '-p ' | 'the argument ';
  /** The user has answered the question in advance. */
  readonly isConfirmed: boolean;
}

interface Compared {
  readonly stack: string;
  readonly comparison: Comparison;
}

interface Guarded extends Intent, Compared {
  /** Plans the deployment, and changes nothing. */
  readonly preview: () => Promise<StackChanges>;
  /** The values that it would replace. */
  readonly replaced: (preview: () => Promise<StackChanges | null>) => Promise<readonly string[]>;
  /** The deployment prints its own diff. */
  readonly showsDiff: boolean;
  /** The differences count only if values would be replaced. */
  readonly isAboutValues?: boolean;
}

/** A name in `.env` does not count, because that file is often a copy of another environment's. */
export function projectIntent(cli: CliEnv, command: SwarmdCommand): Intent {
  const isConfirmed = command.opts<{ yes?: boolean }>().yes === true;
  return { isNamed: chosenName(cli, command) !== undefined, nameFlag: '-p ', isConfirmed };
}

/** Undefined also if the caller may not see the stack, which the deployment then reports. */
export async function findStack(api: ApiConnection, stack: string): Promise<StackView | undefined> {
  try {
    return await api.call('stack.inspect', { stack });
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND', 'PERMISSION_DENIED')) return undefined;
    throw error;
  }
}

/** Throws FAILED_PRECONDITION if the deployment needs the stack's name, or if the user declines it. */
export async function guardDeployment(
  cli: CliEnv,
  guarded: Guarded,
  { dryRun, quiet }: DeployOptions,
): Promise<void> {
  const { stack, comparison, isNamed, isConfirmed } = guarded;
  if (comparison.differences.length === 0) return;
  let planned: Promise<StackChanges | null> | undefined;
  const preview = (): Promise<StackChanges | null> => (planned ??= previewOrNull(cli, guarded));
  const replaced = await guarded.replaced(preview);
  if (guarded.isAboutValues === true && replaced.length === 0) return;
  const isRefused = verdictOf(comparison, replaced, isNamed) === 'needs-name';
  const asks = canAsk(cli) && !isConfirmed;
  const summary = summaryLines(guarded, replaced);
  const refusal = [...summary, ...adviceLines(guarded)].join('\n');
  if (!dryRun && (asks || (!quiet && (isRefused || !guarded.showsDiff)))) {
    const plan = await preview();
    // The preview builds nothing, so without changes the stack may still not be up to date.
    if (plan !== null && hasChanges(plan)) printDiff(cli, plan);
  }
  if (isRefused && !dryRun) throw failedPrecondition(refusal);
  const text = isRefused ? `the deployment would be refused: ${refusal}` : summary.join('\n');
  for (const line of `warning: ${text}`.split('\n')) printError(cli, line);
  if (dryRun || !asks) return;
  await confirm(cli, `Deploy it to stack ${stack}?`, `nothing was deployed to stack ${stack}`);
}

/** The same for a command that deploys nothing, and does not name the stack. */
export async function guardChange(
  cli: CliEnv,
  compared: Compared,
  details: readonly string[],
  isRefused: boolean,
): Promise<void> {
  const { stack } = compared;
  const summary = [...summaryLines(compared, []), ...details.map(escapeValue)].join('\n');
  const advice = `If you mean stack ${stack}, add -p ${stack}; otherwise name your stack with -p`;
  if (isRefused) throw failedPrecondition(`${summary}\n${advice}`);
  for (const line of `warning: ${summary}`.split('\n')) printError(cli, line);
  if (canAsk(cli)) await confirm(cli, `Go on with stack ${stack}?`, `stack ${stack} was not changed`);
}

function canAsk({ terminal }: CliEnv): boolean {
  return terminal.isTty && terminal.isInputTty === true;
}

async function confirm(cli: CliEnv, question: string, declined: string): Promise<void> {
  cli.terminal.stderr.write(`${question} [y/N] `);
  if (!/^y(es)?$/i.test((await cli.readLine()).trim())) throw failedPrecondition(declined);
}

/** The deployment reports its own errors, and a followed stack takes even a commit that lacks its values. */
async function previewOrNull(cli: CliEnv, { preview }: Guarded): Promise<StackChanges | null> {
  try {
    return await preview();
  } catch (error) {
    if (!(error instanceof SwarmdError) || cli.interrupt.aborted) throw error;
    printWarnings(cli, [`cannot show the changes: ${errorMessage(error).split('\n', 1)[0]}`]);
    return null;
  }
}

function summaryLines({ stack, comparison }: Compared, replaced: readonly string[]): string[] {
  return [
    `stack ${stack} ${TITLES[comparison.kind]}`,
    ...comparison.differences.map(({ deployed, next }) => `  before: ${deployed}; now: ${next}`),
    ...(replaced.length === 0 ? [] : [`  values that change: ${firstNames(replaced)}`]),
  ].map(escapeValue);
}

function adviceLines({ stack, nameFlag }: Guarded): string[] {
  return [
    `To run both, choose another name: add ${nameFlag}${stack}-2`,
    `To replace what stack ${stack} runs, add ${nameFlag}${stack}`,
  ];
}
