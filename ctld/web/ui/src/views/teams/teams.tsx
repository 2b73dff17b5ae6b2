import { Page } from "../../components/layout";

export function TeamsView() {
  return <Page title="Teams" />;
}
