/** `completion`, and the hidden `__complete` command that the completion scripts call. */
import { naturalCompare } from '../../presentation/format.ts';
import { readProgramFile } from '../../system/program.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import { fullName, UsageError, type Run, type SwarmdCommand } from '../command.ts';
import { type Candidate, type NameKind, completionTargetAt } from '../complete.ts';
import { DEFAULT_CONTEXT, readContexts } from '../connection/context-store.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { endpointOf, withSignal } from '../connection/host.ts';
import { listConfigs } from '../connection/lookup.ts';
import { printLine } from '../output/format.ts';
import { clusterSupports } from '../../projects/level.ts';

const shells = ['bash', 'zsh', 'fish'] as const;

const INSTALL = `
To install it:
  echo 'source <(swarmd completion bash)' >> ~/.bashrc
  echo 'source <(swarmd completion zsh)' >> ~/.zshrc      (after compinit)
  swarmd completion fish > ~/.config/fish/completions/swarmd.fish
`;

/** Timeout for listing object names; short, because a user is waiting at the prompt. */
const NAMES_MS = 1_000;

export function registerCompletion(program: SwarmdCommand, run: Run): void {
  const { cli } = run;
  program
    .sub('completion', 'print a shell completion script')
    .argument(`<${shells.join('|')}>`, 'your shell')
    .addHelpText('after', INSTALL);
  const command = program.commands.at(-1) as SwarmdCommand;
  command.run(run, async ([name], self) => {
    const shell = shells.find((one) => one === name);
    if (shell === undefined)
      throw new UsageError(
        `invalid shell "${name ?? ''}": must be one of ${shells.join(', ')}`,
        fullName(self),
        1,
      );
    cli.terminal.stdout.write(readProgramFile(`completions/swarmd.${shell}`));
    return 0;
  });
  const hidden = program.command('__complete', { hidden: true }) as SwarmdCommand;
  hidden.argument('<line>').run(run, async ([line = '']) => {
    for (const { value, text } of await candidatesAt(cli, program, line)) {
      printLine(cli, text === '' ? value : `${value}\t${text}`);
    }
    return 0;
  });
}

async function candidatesAt(
  cli: CliEnv,
  program: SwarmdCommand,
  line: string,
): Promise<readonly Candidate[]> {
  applyConnectionFlags(program, line);
  const target = completionTargetAt(program, line);
  if (target.kind === 'files') return [{ value: ':files', text: '' }];
  const current = /\S*$/.exec(line)?.[0] ?? '';
  const candidates = target.kind === 'words' ? target.candidates : await namesOf(cli, program, target);
  return candidates.filter(({ value }) => value.startsWith(current));
}

/** Applies the connection flags in `line`, so that names come from the daemon that it addresses. */
function applyConnectionFlags(program: SwarmdCommand, line: string): void {
  for (const [, flag, value] of line.matchAll(/\s(-H|--host|--context|--data-dir)[ =](\S+)(?=\s)/g)) {
    if (flag === '--data-dir') program.setOptionValue('dataDir', value);
    else if (flag === '--context') program.setOptionValue('context', value);
    // `service create --host` is a hosts file entry, not a daemon address.
    else if (flag === '-H' || !/\sservice\s+create\s/.test(line)) program.setOptionValue('host', value);
  }
}

async function namesOf(
  cli: CliEnv,
  program: SwarmdCommand,
  { of, prefix, suffix }: { readonly of: NameKind; readonly prefix: string; readonly suffix: string },
): Promise<readonly Candidate[]> {
  const timeout = new AbortController();
  const timer = cli.clock.setTimer(NAMES_MS, () => timeout.abort());
  const signal = AbortSignal.any([cli.interrupt, timeout.signal]);
  try {
    const names = of === 'context' ? contextNames(cli) : await clusterNames(cli, program, of, signal);
    return [...new Set(names)]
      .sort(naturalCompare)
      .map((name) => ({ value: `${prefix}${name}${suffix}`, text: of }));
  } catch {
    // The cluster is unreachable or slow. Errors must not be printed into the prompt.
    return [];
  } finally {
    timer.cancel();
  }
}

type ClusterKind = Exclude<NameKind, 'context'>;

function contextNames(cli: CliEnv): string[] {
  return [DEFAULT_CONTEXT, ...readContexts(cli).contexts.map(({ name }) => name)];
}

async function clusterNames(
  cli: CliEnv,
  program: SwarmdCommand,
  kind: ClusterKind,
  signal: AbortSignal,
): Promise<string[]> {
  // A password prompt in the middle of a command line would be worse than no completion.
  const api = cli.connect({ ...endpointOf(program, cli), neverPrompts: true });
  try {
    return await listNames(withSignal(api, signal), kind);
  } finally {
    api.close();
  }
}

async function listNames(api: ApiConnection, kind: ClusterKind): Promise<string[]> {
  const named = (objects: readonly { readonly spec: { readonly name: string } }[]): string[] =>
    objects.map(({ spec }) => spec.name);
  const all = { stack: null };
  switch (kind) {
    case 'service':
      return named(await api.call('service.list', all));
    case 'network':
      return named(await api.call('network.list', all));
    case 'secret':
      return named(await api.call('secret.list', all));
    case 'config':
      return named(await listConfigs(api, null));
    case 'node':
      return (await api.call('node.list', {})).map((node) => node.description.hostname);
    case 'volume':
      return (await api.call('volume.list', { name: null })).volumes.map(({ name }) => name);
    case 'backup-target':
      return (await api.call('backup-target.list', {})).map(({ id }) => id);
    case 'framework':
      return (await api.call('framework.list', {})).map(({ name }) => name);
    case 'stack':
      if (await clusterSupports(api, 'stacks')) return (await api.call('stack.list', {})).map(({ id }) => id);
      return (await api.call('service.list', all)).flatMap(({ spec }) => spec.labels[STACK_LABEL] ?? []);
  }
}
