/**
 * Extends commander's command with Docker's conventions: `--flag=false` for booleans, unsupported flags rejected by
 * name, exit code 125 for a bad flag and 1 for a wrong number of arguments.
 */
import { Command, type CommanderError, Option } from 'commander';
import { SwarmdError } from '../base/errors.ts';
import type { CliEnv } from './context.ts';
import { dockerFlagHint, dockerCommandHint } from './docker-aliases.ts';

/** An invalid command line. `exitCode` is 125 for a bad flag or value, and 1 for wrong arguments. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  readonly exitCode: number;
  /** The command's full name, such as `swarmd service create`. */
  readonly command: string;

  constructor(message: string, command = '', exitCode = 125) {
    super(message);
    this.command = command;
    this.exitCode = exitCode;
  }
}

/** State of one invocation: its environment and the exit code so far. */
export interface Run {
  readonly cli: CliEnv;
  exitCode: number;
}

const BOOLEAN_VALUES: Readonly<Record<string, boolean>> = {
  '': true,
  true: true,
  '1': true,
  t: true,
  false: false,
  '0': false,
  f: false,
};

export class SwarmdCommand extends Command {
  readonly #booleans = new Set<string>();
  readonly #refused = new Map<string, string>();
  #stopsAtOperand = false;

  override createCommand(name?: string): SwarmdCommand {
    return new SwarmdCommand(name);
  }

  /** Adds a subcommand. `usage` as in commander: `inspect <service...>`. */
  sub(usage: string, description: string): SwarmdCommand {
    const command = this.command(usage) as SwarmdCommand;
    return command.description(description).throwUsageErrors();
  }

  /** Converts commander's parse errors into UsageErrors that name the command. */
  throwUsageErrors(): this {
    return this.exitOverride((error) => {
      throw toUsageError(error, this);
    });
  }

  /** Adds a boolean flag, which also accepts `--name=false`. */
  flag(names: string, description: string, defaultValue?: boolean): this {
    const long = /--([a-z0-9-]+)/.exec(names)?.[1] ?? '';
    this.#booleans.add(long);
    const option = new Option(names, description);
    this.addOption(option);
    // Not set as the option's default, which help would print.
    if (defaultValue !== undefined)
      this.setOptionValueWithSource(option.attributeName(), defaultValue, 'default');
    if (!long.startsWith('no-')) this.addOption(new Option(`--no-${long}`).hideHelp());
    return this;
  }

  /** Adds a flag that takes a value. */
  value(names: string, description: string, defaultValue?: string): this {
    return defaultValue === undefined
      ? this.option(names, description)
      : this.option(names, description, defaultValue);
  }

  /** Adds a repeatable flag; its value is always a list. */
  list(names: string, description: string): this {
    const option = new Option(names, description).argParser((value: string, before: string[] | undefined) => [
      ...(before ?? []),
      value,
    ]);
    // Not set as the option's default, which help would print.
    return this.addOption(option).setOptionValueWithSource(option.attributeName(), [], 'default');
  }

  /** Adds a flag whose value must be one of `choices`. */
  oneOf(names: string, description: string, choices: readonly string[]): this {
    return this.addOption(new Option(names, description).choices(choices));
  }

  /**
   * Rejects Docker flags that swarmd does not support. `flags` maps `--name` (boolean) or `--name <value>` to the
   * reason. Values without effect (`false`, and those in `harmless`) are accepted, so scripts that pass them keep
   * working.
   */
  refuses(flags: Readonly<Record<string, string>>, harmless: readonly string[] = []): this {
    for (const [flag, reason] of Object.entries(flags)) {
      const option = new Option(flag).hideHelp();
      this.addOption(option);
      if (!flag.includes('<')) {
        this.#booleans.add(option.name());
        this.addOption(new Option(`--no-${option.name()}`).hideHelp());
      }
      this.#refused.set(option.name(), reason);
      this.on(`option:${option.name()}`, (value: string | null) => {
        if (value !== null && harmless.includes(value)) return;
        throw new UsageError(`the flag --${option.name()} is refused: ${reason}`, fullName(this));
      });
    }
    return this;
  }

  /** The unsupported flags, each with its reason. */
  get refused(): ReadonlyMap<string, string> {
    return this.#refused;
  }

  /** Stops parsing flags at the first operand: the rest belongs to the command to run. */
  stopAtOperand(): this {
    this.#stopsAtOperand = true;
    return this.passThroughOptions();
  }

  /** Sets the command's handler, whose result becomes the exit code: 0 if it has none. */
  run(run: Run, handler: (args: readonly string[], command: SwarmdCommand) => Promise<number | void>): this {
    this.action(async () => {
      try {
        run.exitCode = (await handler(this.args, this)) ?? 0;
      } catch (error) {
        throw await this.#withFlagNames(error);
      }
    });
    return this;
  }

  /** Replaces spec field names in a manager's validation error with the flags that set them. */
  async #withFlagNames(error: unknown): Promise<unknown> {
    if (!(error instanceof SwarmdError) || error.code !== 'INVALID_ARGUMENT') return error;
    const { withFlags } = await import('../stacks/compose/field-names.ts');
    const has = (flag: string): boolean => this.options.some((option) => option.long === `--${flag}`);
    const { details, cause } = error;
    return new SwarmdError(error.code, withFlags(error.message, has), { details, cause });
  }

  override parseOptions(args: string[]): ReturnType<Command['parseOptions']> {
    return super.parseOptions(this.#inCommanderSyntax(args));
  }

  #inCommanderSyntax(args: readonly string[]): string[] {
    const result: string[] = [];
    for (let i = 0; i < args.length; i++) {
      const token = args[i] as string;
      const isOperand = !token.startsWith('-') || token === '-';
      if (token === '--' || (isOperand && (this.#stopsAtOperand || this.#isSubcommand(token)))) {
        return [...result, ...args.slice(i)];
      }
      const replaced = this.#rewrite(token);
      if (replaced !== null) result.push(replaced);
      if (this.#takesNext(token) && i + 1 < args.length) result.push(args[++i] as string);
    }
    return result;
  }

  /** A command may have both subcommands and operands of its own, as `join-token` does. */
  #isSubcommand(operand: string): boolean {
    if (this.registeredArguments.length === 0) return this.commands.length > 0;
    return this.commands.some((one) => one.name() === operand || one.aliases().includes(operand));
  }

  #rewrite(token: string): string | null {
    const match = /^-(?:-([a-z0-9-]+)|[a-zA-Z])=(.*)$/s.exec(token);
    const short = this.options.find((option) => option.short === token.slice(0, 2));
    const name = match?.[1] ?? short?.name() ?? '';
    // Commander would take the `=` of `-f=FILE` for a part of the value.
    if (match?.[2] && short?.required === true) return `${short.short}${match[2]}`;
    if (match === null || !this.#booleans.has(name)) return token;
    const value = BOOLEAN_VALUES[(match[2] ?? '').toLowerCase()];
    if (value === undefined) {
      throw new UsageError(
        `invalid value "${match[2]}" for --${name}: must be true or false`,
        fullName(this),
      );
    }
    if (value) return `--${name}`;
    return name.startsWith('no-') ? null : `--no-${name}`;
  }

  #takesNext(token: string): boolean {
    if (!token.startsWith('-') || token.includes('=')) return false;
    const option = this.options.find((candidate) => candidate.long === token || candidate.short === token);
    return option?.required ?? false;
  }
}

/** `swarmd service create` for the command `create`. */
export function fullName(command: Command): string {
  const names: string[] = [];
  for (let at: Command | null = command; at !== null; at = at.parent) names.unshift(at.name());
  return names.join(' ');
}

const ARGUMENT_CODES = new Set([
  'commander.missingArgument',
  'commander.excessArguments',
  'commander.unknownCommand',
]);

function toUsageError(error: CommanderError, at: Command): Error {
  // Commander also throws after it has printed help or the version.
  if (error.exitCode === 0 || error.code === 'commander.help') return error;
  const [what = '', near] = error.message.replace(/^error: /, '').split(/\n\(Did you mean (.*)\?\)$/);
  const command = fullName(at);
  const has = (flag: string): boolean => at.options.some(({ long }) => long === flag);
  const word = /^unknown command '(.*)'$/.exec(what)?.[1] ?? '';
  const flag = /^unknown option '(--?[\w-]+)/.exec(what)?.[1] ?? '';
  const hint =
    dockerCommandHint(word, command) ??
    dockerFlagHint(flag, has) ??
    (error.code === 'commander.excessArguments' && has('--compose-file')
      ? 'Pass compose files with -c'
      : undefined) ??
    (near === undefined ? undefined : `Did you mean ${near}?`);
  const message = hint === undefined ? what : `${what.replace(/\.$/, '')}. ${hint}`;
  return new UsageError(message, command, ARGUMENT_CODES.has(error.code) ? 1 : 125);
}
