/** Renders swarmd(1) in roff from a description of the command tree. */
import { CONFIG_FILE, DEFAULT_DATA_DIR } from './paths.ts';

/** An argument or option, with its help text. */
export interface HelpEntry {
  readonly term: string;
  readonly text: string;
}

/** What `--help` shows for one command. */
export interface CommandHelp {
  /** Such as `swarmd service create`. */
  readonly name: string;
  /** What follows the name, such as `[options] <image>`. */
  readonly usage: string;
  readonly description: string;
  readonly entries: readonly HelpEntry[];
}

const FILES: readonly HelpEntry[] = [
  {
    term: CONFIG_FILE,
    text: 'Options of the daemon, in YAML. The keys are the long flags of swarmd daemon.',
  },
  {
    term: DEFAULT_DATA_DIR,
    text: "The data directory of root's daemon: the node's identity, the cluster's state and the API's socket.",
  },
  { term: '~/.local/share/swarmd', text: 'The data directory of any other user.' },
];

const EXIT_STATUS: readonly HelpEntry[] = [
  { term: '0', text: 'Success.' },
  { term: '1', text: 'The command failed.' },
  { term: '125', text: 'A flag or its value is invalid.' },
];

export function renderManPage(
  version: string,
  program: CommandHelp,
  commands: readonly CommandHelp[],
): string {
  const lines = [
    `.TH SWARMD 1 "" "swarmd ${escape(version)}" "User Commands"`,
    // Flags and paths must not be hyphenated or stretched.
    '.nh',
    '.ad l',
    '.SH NAME',
    'swarmd \\- container orchestrator',
    '.SH SYNOPSIS',
    synopsis(program),
    '.SH DESCRIPTION',
    escape(program.description),
    '.SH OPTIONS',
    ...program.entries.flatMap(entry),
    '.SH COMMANDS',
    ...commands.flatMap((command) => [
      `.SS "${escape(command.name)}"`,
      synopsis(command),
      '.PP',
      escape(command.description),
      ...command.entries.flatMap(entry),
    ]),
    '.SH "EXIT STATUS"',
    ...EXIT_STATUS.flatMap(entry),
    '.SH FILES',
    ...FILES.flatMap(entry),
    '.SH "SEE ALSO"',
    '.BR docker (1),',
    '.BR systemctl (1)',
  ];
  return `${lines.filter((line) => line !== '').join('\n')}\n`;
}

function synopsis({ name, usage }: CommandHelp): string {
  return `\\fB${escape(name)}\\fR ${escape(usage)}`.trimEnd();
}

function entry({ term, text }: HelpEntry): string[] {
  return ['.TP', `\\fB${escape(term)}\\fR`, escape(text)];
}

/** Characters that roff would interpret, or replace with typographic ones that a shell does not accept. */
const ESCAPES: Readonly<Record<string, string>> = {
  '\\': '\\e',
  '-': '\\-',
  "'": '\\(aq',
  '"': '\\(dq',
  '`': '\\(ga',
  '~': '\\(ti',
  '^': '\\(ha',
};

/** `text` as one line of roff that prints as it is. */
function escape(text: string): string {
  const codePoint = (character: string): string =>
    (character.codePointAt(0) as number).toString(16).toUpperCase().padStart(4, '0');
  return text
    .trim()
    .replaceAll(/\s+/g, ' ')
    .replaceAll(/[\\\-'"`~^]|[^ -~]/gu, (character) => ESCAPES[character] ?? `\\[u${codePoint(character)}]`)
    .replace(/^\./, '\\&.');
}
