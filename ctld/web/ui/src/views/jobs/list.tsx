import { Page } from "../../components/layout";

export function JobsView() {
  return <Page title="Jobs" />;
}
