"""Text for people: amounts, dates, and explanations of phases and outcomes."""
