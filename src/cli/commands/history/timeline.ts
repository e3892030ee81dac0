/** `swarmd timeline`: the story of a service or node. */
import { TIMELINE_LINES_MAX } from '../../../model/history/event-api.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { fullRef } from '../../connection/short-names.ts';
import type { CliEnv } from '../../context.ts';
import { coverageWarnings, timelineText } from '../../output/events.ts';
import { printError, printLine, printRaw } from '../../output/format.ts';
import { rangeOf, withRangeFlags } from './range.ts';

export function registerTimeline(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('timeline', 'show what happened to a service or node, and why')
    .argument('<service|node>', 'name or id, also of a removed one; service/NAME or node/NAME if both exist');
  withRangeFlags(command).oneOf('--format <format>', 'json prints one object', ['text', 'json']);
  withConnectionFlags(command).run(run, (args, self) => timeline(run.cli, self, args[0] ?? ''));
}

async function timeline(cli: CliEnv, command: SwarmdCommand, ref: string): Promise<number> {
  const range = rangeOf(command, cli);
  const story = await withApi(command, cli, async (api) => {
    const [, kind = '', name = ref] = /^(service\/)(.*)/.exec(ref) ?? [];
    return await api.call('event.timeline', { ref: kind + (await fullRef(cli, api, name)), ...range });
  });
  for (const warning of coverageWarnings(story, range)) printError(cli, warning);
  if (story.truncated)
    printError(cli, `warning: these are the last ${TIMELINE_LINES_MAX} lines; use --until for earlier ones`);
  if (command.opts<{ format?: string }>().format === 'json') printLine(cli, JSON.stringify(story));
  else if (story.lines.length > 0) printRaw(cli, timelineText(cli, story.lines));
  else printError(cli, `nothing is recorded of ${story.kind} ${story.name} in that time`);
  return 0;
}
