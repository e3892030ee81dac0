/** Warnings about selector services. */
import type { CliEnv } from '../context.ts';
import { printError } from './format.ts';
import type { ServiceView } from '../../model/api.ts';

/** Says why a selector service that was just created or changed leads nowhere, and what to do. */
export function warnOfSelection(cli: CliEnv, { spec, conditions }: ServiceView): void {
  const [health] = conditions ?? [];
  if (health?.reason === 'SelectsNothing' || health?.reason === 'PortNotExposed')
    printError(cli, `warning: ${spec.name} ${health.message}; ${health.hint}`);
}
