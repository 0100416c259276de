from fedlab_widgets.course.lesson import Lesson


def questions_of(note):
    """The names of the questions that a notebook asks."""
    return (question.name for question in Lesson(note).questions)
