/** Compose's remaining flags: those that would change nothing here are accepted, and the others refused by name. */
import { Option } from 'commander';
import type { SwarmdCommand } from '../../command.ts';

const IGNORED: Readonly<Record<string, readonly string[]>> = {
  compose: ['--all-resources', '--parallel <number>', '--no-ansi', '--verbose'],
  // 0.3.0 accepted the negation of each flag that it refused.
  up: ['--no-color', '--no-no-start'],
  create: ['--quiet-pull', '-y, --yes'],
  build: ['--parallel', '--compress', '--force-rm', '--progress <type>'],
  pull: ['--parallel', '--no-parallel'],
  config: ['--no-normalize', '--no-path-resolution'],
};

/** Compose's earlier spellings, each with the present name. */
const SPELLINGS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  run: { '--volumes <path>': 'volume', '--labels <label>': 'label' },
  down: { '--volume': 'volumes' },
};

function each(flags: readonly string[], reason: string): Record<string, string> {
  return Object.fromEntries(flags.map((flag) => [flag, reason]));
}

const REFUSED: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  up: {
    '--menu': 'Ctrl-C is the only key of an attached "up"',
    '--always-recreate-deps': 'name the services, with --force-recreate',
    '-w, --watch': 'run "swarmd up" after an edit',
  },
  exec: { '--privileged': 'a command has the privileges of its service' },
  ps: { '--no-orphans': 'name the services' },
  build: {
    '--push': 'nodes get the images from the cluster; use "docker push" for a registry',
    ...each(
      [
        '--builder <name>',
        '--check',
        '-m, --memory <bytes>',
        '--print',
        '--provenance <value>',
        '--sbom <value>',
      ],
      'build with "docker compose build", then use "swarmd image push"',
    ),
  },
  config: {
    ...each(
      ['--hash <services>', '--lock-image-digests', '--resolve-image-digests'],
      '"swarmd up --dry-run" shows what would change, with the digests',
    ),
    ...each(
      [
        '--environment',
        '--models',
        '--no-consistency',
        '--no-env-resolution',
        '--no-interpolate',
        '--variables',
      ],
      'use "docker compose config", which needs no engine',
    ),
  },
  cp: {
    '--all': 'name the job of "run", as "swarmd compose ps" shows it',
    '-a, --archive': 'files keep their numeric owners; for others, pass a tar archive with -',
    '-L, --follow-link': "name the link's target",
  },
};

export function withOtherFlags(command: SwarmdCommand): SwarmdCommand {
  const verb = command.name();
  for (const flag of IGNORED[verb] ?? []) command.addOption(new Option(flag).hideHelp());
  for (const [flag, name] of Object.entries(SPELLINGS[verb] ?? {})) {
    const option = new Option(flag).hideHelp();
    command.addOption(option).on(`option:${option.name()}`, (value?: string) => {
      const before = command.getOptionValue(name) as readonly string[];
      command.setOptionValue(name, option.required ? [...before, value] : true);
    });
  }
  if (verb !== 'up') command.refuses({ '--dry-run': 'only "up" has it, after its name' });
  return command.refuses(REFUSED[verb] ?? {}, ['false']);
}
