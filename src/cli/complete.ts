/**
 * Shell completion: determines what may follow on a command line. The placeholder of an argument or flag
 * (`<service...>`, `<network>`, `<file>`) determines what it accepts. The caller fetches object names, so this module
 * does no I/O.
 */
import type { Option } from 'commander';
import { alertKinds } from '../model/history/webhook.ts';
import type { SwarmdCommand } from './command.ts';

/** Kinds of names that can be completed: cluster objects and the user's contexts. */
export const nameKinds = [
  'service',
  'node',
  'network',
  'secret',
  'config',
  'stack',
  'volume',
  'backup-target',
  'framework',
  'context',
] as const;
export type NameKind = (typeof nameKinds)[number];

export interface Candidate {
  readonly value: string;
  readonly text: string;
}

/** What the word under the cursor may be. */
export type CompletionTarget =
  | { readonly kind: 'words'; readonly candidates: readonly Candidate[] }
  /** `suffix` follows the name, as in `web=3`. */
  | { readonly kind: 'names'; readonly of: NameKind; readonly prefix: string; readonly suffix: string }
  | { readonly kind: 'files' };

const NOTHING: CompletionTarget = { kind: 'words', candidates: [] };

/** Suggestions for flags that validate their values themselves and declare no choices. */
const flagWords: Readonly<Record<string, readonly string[]>> = {
  alert: alertKinds,
  'endpoint-mode': ['vip', 'dnsrr'],
  isolation: ['default', 'process', 'hyperv'],
  mode: ['replicated', 'global', 'replicated-job', 'global-job'],
  'auto-update': ['on', 'off', 'interval=15m'],
  autoscale: ['off', 'min=1,max=10,cpu=70%'],
  rebalance: ['on', 'off'],
  identity: ['ordered', 'parallel', 'off'],
  'restart-backoff': ['on', 'off'],
  'canary-analysis': ['on', 'off'],
  schedule: ['off', '@hourly', '@daily', '@weekly', '@monthly', '@yearly'],
  'session-affinity': ['none', 'client-ip'],
  'restart-condition': ['none', 'on-failure', 'any'],
  role: ['manager', 'worker'],
  'rollback-failure-action': ['pause', 'continue'],
  'rollback-order': ['stop-first', 'start-first'],
  runtime: ['docker', 'process'],
  'update-failure-action': ['pause', 'continue', 'rollback'],
  'update-order': ['stop-first', 'start-first'],
  'when-running': ['forbid', 'replace'],
  availability: ['active', 'pause', 'drain'],
};

const plain = (words: readonly string[]): CompletionTarget => ({
  kind: 'words',
  candidates: words.map((value) => ({ value, text: '' })),
});

/** The completion target at the end of `line`. Words are split at whitespace; quoting is ignored. */
export function completionTargetAt(program: SwarmdCommand, line: string): CompletionTarget {
  const [, ...words] = line.trimStart().split(/\s+/);
  const current = words.pop() ?? '';
  let command = program;
  let operands = 0;
  let open: Option | undefined;
  for (const word of words) {
    if (open !== undefined) open = undefined;
    else if (word.startsWith('-')) open = word.includes('=') ? undefined : valueFlag(command, word);
    else {
      const next = operands === 0 ? subcommand(command, word) : undefined;
      if (next === undefined) operands++;
      else command = next;
    }
  }
  if (open !== undefined) return valuesOf(open, '');
  const given = /^(--[a-z0-9-]+=)/.exec(current)?.[1];
  if (given !== undefined) {
    const option = valueFlag(command, given.slice(0, -1));
    return option === undefined ? NOTHING : valuesOf(option, given);
  }
  if (current.startsWith('-')) return { kind: 'words', candidates: flagsOf(command) };
  const last = command.registeredArguments.at(-1);
  const argument = command.registeredArguments[operands] ?? (last?.variadic === true ? last : undefined);
  const own = argument === undefined ? NOTHING : byPlaceholder(argument.name(), '');
  if (own.kind !== 'words' || (operands > 0 && last !== undefined)) return own;
  return { kind: 'words', candidates: [...own.candidates, ...commandsOf(command)] };
}

function subcommand(command: SwarmdCommand, word: string): SwarmdCommand | undefined {
  return command.commands.find((one) => one.name() === word || one.aliases().includes(word)) as
    | SwarmdCommand
    | undefined;
}

/** The option `name` of this command or an ancestor, if it takes a value. */
function valueFlag(command: SwarmdCommand, name: string): Option | undefined {
  for (let at: SwarmdCommand | null = command; at !== null; at = at.parent as SwarmdCommand | null) {
    const option = at.options.find((one) => one.long === name || one.short === name);
    if (option !== undefined) return option.required ? option : undefined;
  }
  return undefined;
}

function commandsOf(command: SwarmdCommand): Candidate[] {
  return command
    .createHelp()
    .visibleCommands(command)
    .map((one) => ({ value: one.name(), text: one.description() }));
}

function flagsOf(command: SwarmdCommand): Candidate[] {
  return command
    .createHelp()
    .visibleOptions(command)
    .map((option) => ({ value: option.long ?? option.short ?? '', text: option.description }));
}

function valuesOf(option: Option, prefix: string): CompletionTarget {
  const name = option.name();
  if (name === 'time-zone') return plain(Intl.supportedValuesOf('timeZone').map((zone) => prefix + zone));
  const words = option.argChoices ?? (Object.hasOwn(flagWords, name) ? flagWords[name] : undefined);
  if (words !== undefined) return plain(words.map((word) => prefix + word));
  const kind = name.replace(/-(add|rm)$/, '');
  const placeholder = /<(.*)>/.exec(option.flags)?.[1] ?? '';
  return byPlaceholder(['network', 'secret', 'config', 'stack'].includes(kind) ? kind : placeholder, prefix);
}

/** The completion target for a placeholder such as `<service...>` or `<worker|manager>`. */
function byPlaceholder(placeholder: string, prefix: string): CompletionTarget {
  const name = placeholder.replace(/\.\.\.$/, '');
  if (['file', 'dir', 'path', 'certificate'].includes(name)) return { kind: 'files' };
  const of = nameKinds.find(
    (kind) => name === kind || name.startsWith(`${kind}=`) || name.startsWith(`${kind}|`),
  );
  if (of !== undefined) return { kind: 'names', of, prefix, suffix: name.includes('=') ? '=' : '' };
  return name.includes('|') ? plain(name.split('|')) : NOTHING;
}
