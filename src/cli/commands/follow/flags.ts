/** The flags that name a repository and give values. Commands load the rest only if `--follow` is given. */
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';

export interface FollowFlags {
  readonly follow?: string;
  readonly branch?: string;
  readonly tag?: string;
  readonly allowForcePush?: boolean;
  readonly interval?: string;
  readonly gitCredentials?: string;
}

export interface ValueFlags {
  readonly env: readonly string[];
  readonly envFile: readonly string[];
  readonly secretFile: readonly string[];
  readonly previousValues?: boolean;
}

/** The options that mean nothing without `--follow`. */
const FOLLOW_OPTIONS = [
  'branch',
  'tag',
  'allowForcePush',
  'interval',
  'gitCredentials',
  'env',
  'secretFile',
  'previousValues',
  'acceptChanges',
];

export function withFollowFlags(command: SwarmdCommand): SwarmdCommand {
  return command
    .value(
      '--follow <url>',
      'have the cluster deploy each commit of this git repository; files are paths in it',
    )
    .value('--branch <name>', "branch to follow (default: the repository's default branch)")
    .value('--tag <name>', "tag to follow, instead of a branch; 'v*' follows the newest release")
    .flag('--allow-force-push', 'also deploy a commit that a forced push has put on the branch')
    .value('--interval <duration>', 'how often the repository is polled (default: 1m)')
    .value(
      '--git-credentials <secret>',
      'secret with a token or USER:PASSWORD; for ssh, a private key and known hosts',
    );
}

export function withValueFlags(command: SwarmdCommand): SwarmdCommand {
  return command
    .list('-e, --env <name[=value]>', "variable that a followed stack keeps (default value: your shell's)")
    .list(
      '--secret-file <path[=file]>',
      'file that a followed stack keeps at this path of its repository; "-" reads standard input',
    )
    .flag(
      '--previous-values',
      'bring back the values of a followed stack that were replaced or removed last',
    );
}

export function withProjectFollowFlags(command: SwarmdCommand): SwarmdCommand {
  return withValueFlags(withFollowFlags(command)).flag(
    '--accept-changes',
    'let the first followed commit change the variables and secrets of running services',
  );
}

/** The flags on the command line, such as `--no-build`, by the names of their options. */
export function givenFlags(command: SwarmdCommand): Map<string, string> {
  const given = command.options.filter((option) => {
    const name = option.attributeName();
    const isNegated = command.getOptionValue(name) === false;
    return command.getOptionValueSource(name) === 'cli' && option.negate === isNegated;
  });
  return new Map(given.map((option) => [option.attributeName(), option.long ?? option.short ?? '']));
}

/** Whether the command has `--follow`. Throws UsageError if it has only flags that need it. */
export function isFollow(command: SwarmdCommand): boolean {
  if (command.opts<FollowFlags>().follow !== undefined) return true;
  for (const [name, flag] of givenFlags(command))
    if (FOLLOW_OPTIONS.includes(name)) throw new UsageError(`${flag} needs --follow`, fullName(command));
  return false;
}
