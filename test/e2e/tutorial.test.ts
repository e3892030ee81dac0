/**
 * Runs the tutorial's commands on three fresh servers, and compares their output with the page.
 * @needs ssh
 */
import { test } from 'node:test';
import { runGuide } from '../programs/guides/lib/guide.ts';
import { guide } from '../programs/guides/tutorial.ts';

test('the tutorial works as written', () => runGuide(guide));
